package shell

import (
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxVariable is the longest NAME=VALUE that Linux passes to a program (MAX_ARG_STRLEN, less the final zero).
const MaxVariable = 128<<10 - 1

// backslashes escapes the characters with a meaning between double quotes. They are the same for systemd and POSIX shells.
var backslashes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")

// Value returns the value of a variable in double quotes, so that a shell and EnvironmentFile= of systemd read the same bytes. The name
// counts towards the length; it is empty if it is unknown.
func Value(name, text string) (string, error) {
	switch {
	case len(name)+len("=")+len(text) > MaxVariable:
		return "", errors.New("a variable has less than 128 KiB")
	case !utf8.ValidString(text) || strings.ContainsFunc(text, refusedBySystemd):
		return "", errors.New("a variable holds only text, without control characters other than tabs and line feeds")
	}
	return `"` + backslashes.Replace(text) + `"`, nil
}

// refusedBySystemd reports whether some version of systemd drops a variable, or its whole file, for this character.
func refusedBySystemd(r rune) bool {
	return (unicode.IsControl(r) && r != '\t' && r != '\n') || r == '\ufeff' || unicode.Is(unicode.Noncharacter_Code_Point, r)
}
