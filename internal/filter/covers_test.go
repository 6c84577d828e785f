package filter

import (
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
)

// coversByTrial defines what covers returns. It tries every way to fill each "**", which takes exponential time.
func coversByTrial(pattern, segments []string) bool {
	switch {
	case len(pattern) == 0:
		return true
	case len(segments) == 0:
		return false
	case pattern[0] != "**":
		ok, _ := path.Match(pattern[0], segments[0])
		return ok && coversByTrial(pattern[1:], segments[1:])
	}
	for i := range segments {
		if coversByTrial(pattern[1:], segments[i:]) {
			return true
		}
	}
	return false
}

func TestCoversAgreesWithTrial(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	some := func(most int, words ...string) (list []string) {
		for range random.IntN(most + 1) {
			list = append(list, words[random.IntN(len(words))])
		}
		return list
	}
	for range 100_000 {
		pattern := some(6, "**", "**", "**", "a", "a", "b", "*", "a*", "*b", "?", "[ab]", `\*`, `a\]`, "ä", "[^a]b")
		segments := some(7, "a", "a", "a", "b", "b", "ab", "*", "a]", "ä", "äb", "")
		if got := covers(pattern, segments); got != coversByTrial(pattern, segments) {
			t.Fatalf("%q covers %q: %t", pattern, segments, got)
		}
	}
}

// By trial, this would not end.
func TestManyDoubleStars(t *testing.T) {
	t.Parallel()
	f, err := New(nil, []string{strings.Repeat("**/a/", 40) + "b"})
	if err != nil {
		t.Fatal(err)
	}
	if dir := strings.Repeat("a/", 100); !f.Takes(dir+"c") || f.Takes(dir+"b") {
		t.Error("want only b excluded")
	}
}

func TestCheckSize(t *testing.T) {
	t.Parallel()
	most := slices.Repeat([]string{strings.Repeat("a", maxPatternBytes)}, maxPatterns)
	if err := CheckSize(most, most); err != nil {
		t.Error(err)
	}
	if CheckSize(nil, append(most, "a")) == nil || CheckSize([]string{most[0] + "a"}) == nil {
		t.Error("a list beyond the limits was accepted")
	}
}
