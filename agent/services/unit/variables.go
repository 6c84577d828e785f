package unit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"syncagent/internal/text/lazyregexp"
)

// This file has the syntax of systemd's EnvironmentFile=.

var (
	// special are the characters with a meaning between double quotation marks, for systemd as for shells.
	special      = lazyregexp.New("[\"\\\\$`]")
	variableName = lazyregexp.New(`^[A-Za-z_]\w*$`)
)

// formatVariables returns a line for each variable, sorted.
func formatVariables(all map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(&b, "%s=\"%s\"\n", name, special().ReplaceAllString(all[name], `\$0`))
	}
	return b.String()
}

// parseVariables returns the variables that systemd reads from a text. Of two with one name, the later one counts.
func parseVariables(text string) map[string]string {
	all := map[string]string{}
	for text != "" {
		text = strings.TrimLeft(text, " \t\r\n")
		line, next, _ := strings.Cut(text, "\n")
		name, _, assigns := strings.Cut(line, "=")
		if !assigns || line[0] == '#' || line[0] == ';' {
			text = next
			continue
		}
		var value string
		value, text = cutValue(text[len(name)+1:])
		name = strings.TrimRight(name, " \t")
		if variableName().MatchString(name) {
			all[name] = value
		}
	}
	return all
}

// cutValue returns the value at the beginning of a text: any number of quoted parts, and then the rest of the line.
func cutValue(text string) (value, rest string) {
	for {
		var part string
		text = strings.TrimLeft(text, " \t")
		switch {
		case strings.HasPrefix(text, "'"):
			part, text, _ = strings.Cut(text[1:], "'")
		case strings.HasPrefix(text, `"`):
			part, text = cutEscaped(text[1:], `"`, special().MatchString)
		default:
			part, text = cutEscaped(text, "\r\n", func(string) bool { return true })
			return value + strings.TrimRight(part, " \t"), text
		}
		value += part
	}
}

// cutEscaped returns the text before the first of some characters that has no backslash. A backslash joins two lines, and is dropped
// before the characters that it escapes.
func cutEscaped(text, ends string, escapes func(char string) bool) (part, rest string) {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		char := text[i : i+1]
		if strings.Contains(ends, char) {
			return b.String(), text[i+1:]
		}
		if char == `\` && i+1 < len(text) {
			i++
			char = text[i : i+1]
			if char == "\n" {
				continue
			}
			if !escapes(char) {
				b.WriteString(`\`)
			}
		}
		b.WriteString(char)
	}
	return b.String(), ""
}
