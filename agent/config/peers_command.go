package config

import (
	"path/filepath"
	"regexp"
	"strings"

	"syncagent/internal/shell"
)

// fileOfConfd matches the placeholders by which a command of confd names its file.
var fileOfConfd = regexp.MustCompile(`\{\{-?\s*\.(src|dest)\s*-?\}\}`)

// convertCommand replaces those placeholders in a shell command. A check finds the new file below $SYNCAGENT_STAGED; every later command
// finds it at its destination.
func convertCommand(command, destination string, isCheck bool) string {
	var out strings.Builder
	copied := 0
	for _, at := range fileOfConfd.FindAllStringSubmatchIndex(command, -1) {
		out.WriteString(command[copied:at[0]])
		copied = at[1]
		open, file := openQuote(command[:at[0]]), destination
		if isCheck && command[at[2]:at[3]] == "src" {
			file = "/" + filepath.Base(destination)
			if open == "'" {
				out.WriteString(`'"$SYNCAGENT_STAGED"'`)
			} else {
				out.WriteString("$SYNCAGENT_STAGED")
			}
		}
		if quoted := shell.Quote(file); quoted != file {
			file = open + quoted + open
		}
		out.WriteString(file)
	}
	return out.String() + command[copied:]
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
