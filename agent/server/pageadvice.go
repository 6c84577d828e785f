package server

import (
	"html"
	"html/template"
	"strings"

	"syncagent/internal/text/lazyregexp"
)

// command matches what stands in backticks, or a command of this program with its flags and placeholders. Hints are plain text for
// terminals, and other hosts send theirs, so most commands in them have no marks.
var command = lazyregexp.New("`[^`]+`|" + `\bsyncagent (?:(?:acl|cert|config|mirror|peers|registrations|rollout|services) [a-z]+|` +
	`(?:doctor|export|history|hosts|id|import|join|reload|restore|status|token)\b)(?: (?:--?[a-z][a-z-]*|[A-Z][A-Z:]+\b))*`)

// withCode returns a text as HTML in which commands look like code. It is only for texts without paths, which may look like commands too.
func withCode(text string) template.HTML {
	marked := command().ReplaceAllStringFunc(html.EscapeString(text), func(found string) string {
		return "<code>" + strings.Trim(found, "`") + "</code>"
	})
	return template.HTML(marked) //nolint:gosec // the text is escaped, and no match ends within an entity
}
