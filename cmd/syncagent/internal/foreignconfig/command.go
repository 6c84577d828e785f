package foreignconfig

import (
	"fmt"
	"path/filepath"
	"strings"

	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/shell"
)

// fileOfConfd matches the placeholders by which a command of confd names its file.
var fileOfConfd = lazyregexp.New(`\{\{-?\s*\.(src|dest)\s*-?\}\}`)

// convertCommand replaces those placeholders in a shell command. Every command but a check finds the new file at its destination.
//
// A check gets a copy of the new file beside the destination, as from confd, because it may include its neighbours by relative names. The
// destination itself would be the old file on a host without the private view, and check_in_place would let the application read a bad one.
func convertCommand(command, destination string, isCheck bool) string {
	name := filepath.Base(destination)
	beside := `"$SYNCAGENT_DIR"/` + shell.Quote(".syncagent_check."+name) // no mirror publishes such a name
	var out strings.Builder
	copied, needsCopy := 0, false
	for _, at := range fileOfConfd().FindAllStringSubmatchIndex(command, -1) {
		out.WriteString(command[copied:at[0]])
		copied = at[1]
		word := shell.Quote(destination)
		if isCheck && command[at[2]:at[3]] == "src" {
			word, needsCopy = `"$staged"`, true
		}
		if word != destination {
			open := openQuote(command[:at[0]])
			word = open + word + open
		}
		out.WriteString(word)
	}
	out.WriteString(command[copied:])
	if !needsCopy {
		return out.String()
	}
	// The subshell keeps exec and trap from skipping the removal, and the line break ends a comment.
	return fmt.Sprintf(`staged=%s; trap 'rm -f "$staged"' EXIT; cp -p --remove-destination "$SYNCAGENT_STAGED"/%s "$staged" && ( %s`+"\n)",
		beside, shell.Quote(name), out.String())
}

// openQuote returns the quotation mark that is open at the end of a shell text, if any. Quoting begins anew within $(...).
func openQuote(text string) (open string) {
	var outer []string // for each open parenthesis, the mark that was open before it
	for i := 0; i < len(text); i++ {
		switch c := text[i : i+1]; {
		case c == open:
			open = ""
		case c == `\` && open != "'":
			i++
		case open == "" && (c == "'" || c == `"`):
			open = c
		case open != "'" && strings.HasPrefix(text[i:], "$("):
			outer, open = append(outer, open), ""
		case open == "" && c == ")" && len(outer) > 0:
			outer, open = outer[:len(outer)-1], outer[len(outer)-1]
		}
	}
	return open
}
