// Package placeholder finds words in braces, such as {hostname}, that nothing fills in. A user who writes one expects a value in its place,
// so commands refuse it. A backslash before the brace says that the text is meant as it is.
package placeholder

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/internal/text/lazyregexp"
)

// word matches a name in braces, also as shells and templates write it: ${HOST}, {{ .Address }}. JSON has quotes there, and never matches.
var word = lazyregexp.New(`\\?\{ *\.?[A-Za-z_][\w.-]* *\}`)

// Check returns an error for the first placeholder in a text that is neither known nor written as a literal.
func Check(text string, known ...string) error {
	for _, found := range word().FindAllString(text, -1) {
		if strings.HasPrefix(found, `\`) || slices.Contains(known, found) {
			continue
		}
		filled := "nothing is filled in here"
		if len(known) > 0 {
			filled = "only " + strings.Join(known, " and ") + " are filled in here"
		}
		return fmt.Errorf(`unknown placeholder %s: %s; for this very text, write \%[1]s, in single quotes or none`, found, filled)
	}
	return nil
}

// Unescape removes the backslash from each literal. One before a known placeholder is text, as in DOMAIN\{self}.
func Unescape(text string, known ...string) string {
	return word().ReplaceAllStringFunc(text, func(found string) string {
		plain := strings.TrimPrefix(found, `\`)
		if slices.Contains(known, plain) {
			return found
		}
		return plain
	})
}
