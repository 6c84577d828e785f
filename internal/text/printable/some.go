package printable

import (
	"fmt"
	"strings"
)

// maxNamed is how many paths or hosts one line of a message names.
const maxNamed = 10

// Some joins the first maxNamed names, and counts the others.
func Some(all []string) string {
	if len(all) <= maxNamed {
		return strings.Join(all, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(all[:maxNamed], ", "), len(all)-maxNamed)
}

// maxListed bounds the lines that one warning lists.
const maxListed = 50

// Listed returns a message with lines of a policy, or names of hosts, below it.
func Listed(what string, lines []string) string {
	if len(lines) > maxListed {
		lines = append(lines[:maxListed:maxListed], fmt.Sprintf("and %d more: `syncagent acl show SERIAL` prints a policy", len(lines)-maxListed))
	}
	return what + ":\n  " + strings.Join(lines, "\n  ")
}

// Plural returns a number with the words that agree with it: "1 entry is" or "2 entries are".
func Plural[N int | int64 | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
