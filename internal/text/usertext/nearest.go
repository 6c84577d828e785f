package usertext

import (
	"slices"
	"strings"
)

// Nearest returns the candidate that word most likely means, or "" if none is close. A candidate is close if at most two
// letters (one in words of up to five) are wrong, missing, added or swapped, or if it is the only one that begins with word.
func Nearest(word string, candidates []string) string {
	best := Closest(word, candidates, "")
	var begins []string
	for _, c := range candidates {
		if len(word) > 1 && len(c) > len(word) && c[:len(word)] == word {
			begins = append(begins, c)
		}
	}
	if best == "" && len(begins) == 1 {
		return begins[0]
	}
	return best
}

// Closest is Nearest without the words that only begin alike. All candidates begin with prefix, and word does not.
func Closest(word string, candidates []string, prefix string) string {
	best, bestDistance := "", 3
	if len(word) < 6 {
		bestDistance = 2
	}
	for _, c := range candidates {
		if len(word) >= len(c)+bestDistance { // the distance of a long word takes long, and is at least the difference in length
			continue
		}
		if d := distance(word, strings.TrimPrefix(c, prefix)); d < bestDistance {
			best, bestDistance = c, d
		}
	}
	return best
}

// distance returns the number of insertions, deletions, substitutions and swaps of neighbours between two words (optimal
// string alignment).
func distance(a, b string) int {
	rows := make([][]int, len(a)+1)
	for i := range rows {
		rows[i] = make([]int, len(b)+1)
		rows[i][0] = i
	}
	for j := range rows[0] {
		rows[0][j] = j
	}
	for i := 1; i <= len(a); i++ {
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			d := []int{rows[i-1][j] + 1, rows[i][j-1] + 1, rows[i-1][j-1] + cost}
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				d = append(d, rows[i-2][j-2]+1)
			}
			rows[i][j] = slices.Min(d)
		}
	}
	return rows[len(a)][len(b)]
}
