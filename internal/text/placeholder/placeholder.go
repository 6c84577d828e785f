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

// Unknown returns the first placeholder in a text that is neither known nor written as a literal, or an empty string. A known one counts
// if it is written as in a shell or a template, since ${self} and {{self}} would keep the $ and the outer braces.
func Unknown(text string, known ...string) string {
	for _, at := range word().FindAllStringIndex(text, -1) {
		before, found, after := text[:at[0]], text[at[0]:at[1]], text[at[1]:]
		switch {
		case strings.HasPrefix(found, `\`):
		case !slices.Contains(known, found):
			return found
		case strings.HasSuffix(before, "$"):
			return "$" + found
		case strings.HasSuffix(before, "{") && strings.HasPrefix(after, "}"):
			return "{" + found + "}"
		}
	}
	return ""
}

// hostWord matches the words that plainly mean the host.
var hostWord = lazyregexp.New(`(?i)^[${ .]*(self|fqdn|name|(host|node)([_-]?name)?)[ }]*$`)

// OfHost is Unknown for the words that mean the host. Others, such as {id}, are ordinary text.
func OfHost(text string, known ...string) string {
	for {
		found := Unknown(text, known...)
		if found == "" || hostWord().MatchString(found) {
			return found
		}
		_, text, _ = strings.Cut(text, found)
	}
}

// Check returns an error for what Unknown finds.
func Check(text string, known ...string) error {
	found := Unknown(text, known...)
	if found == "" {
		return nil
	}
	if meant := word().FindString(found); meant != found {
		return fmt.Errorf("unknown placeholder %s: write %s", found, meant)
	}
	filled := "nothing is filled in here"
	if len(known) > 0 {
		filled = "only " + strings.Join(known, " and ") + " are filled in here"
	}
	return fmt.Errorf(`unknown placeholder %s: %s; for this very text, write \%[1]s, in single quotes or none`, found, filled)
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
