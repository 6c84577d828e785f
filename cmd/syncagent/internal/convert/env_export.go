package convert

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/lazyregexp"
)

// maxVariable is the longest NAME=VALUE that Linux passes to a program (MAX_ARG_STRLEN, less the final zero).
const maxVariable = 128<<10 - 1

// UnfitError is the reason why a Writer's format cannot hold a value. Nothing of the value was written, and the Writer can continue.
type UnfitError string

func (e UnfitError) Error() string { return string(e) }

var (
	variableName = lazyregexp.New(`^[A-Za-z_]\w*$`)
	underscores  = strings.NewReplacer("/", "_", ".", "_", "-", "_")
	// backslashes escapes the characters with a meaning between double quotes. They are the same for systemd and POSIX shells.
	backslashes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")
)

type envWriter struct {
	out   *bufio.Writer
	taken map[string]string // by variable, the name of its value
}

// ToEnv writes NAME="VALUE" for each value, so that EnvironmentFile= of systemd and a shell read the same bytes.
func ToEnv(w io.Writer) Writer { return envWriter{bufio.NewWriter(w), map[string]string{}} }

func (w envWriter) Write(name string, e *apiv1.Entry, value io.Reader) error {
	text, err := io.ReadAll(io.LimitReader(value, maxVariable))
	if err != nil {
		return err
	}
	variable := underscores.Replace(name)
	switch {
	case !variableName.MatchString(variable):
		return UnfitError("the name of a variable has only letters, digits and _, and begins with no digit")
	case w.taken[variable] != "":
		return UnfitError(fmt.Sprintf("%s is the variable of %s already", variable, w.taken[variable]))
	case len(variable)+len("=")+len(text) > maxVariable:
		return UnfitError("a variable has less than 128 KiB")
	case !utf8.Valid(text) || strings.ContainsFunc(string(text), refusedBySystemd):
		return UnfitError("a variable holds only text, without control characters other than tabs and line feeds")
	}
	w.taken[variable] = name
	if e.GetExpires() != nil {
		fmt.Fprintln(w.out, expiryComment+expiryOf(e)) // out keeps its errors
	}
	_, err = fmt.Fprintf(w.out, "%s=\"%s\"\n", variable, backslashes.Replace(string(text)))
	return err
}

func (w envWriter) Close() error { return w.out.Flush() }

// refusedBySystemd reports whether some version of systemd drops a variable, or its whole file, for this character.
func refusedBySystemd(r rune) bool {
	return unicode.IsControl(r) && r != '\t' && r != '\n' || r == '\ufeff' || unicode.Is(unicode.Noncharacter_Code_Point, r)
}
