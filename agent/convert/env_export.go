package convert

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/shell"
)

// UnfitError is the reason why a Writer's format cannot hold a value. Nothing of the value was written, and the Writer can continue.
type UnfitError string

func (e UnfitError) Error() string { return string(e) }

var (
	variableName = lazyregexp.New(`^[A-Za-z_]\w*$`)
	underscores  = strings.NewReplacer("/", "_", ".", "_", "-", "_")
)

type envWriter struct {
	out   *bufio.Writer
	taken map[string]string // by variable, the name of its value
}

// ToEnv writes NAME="VALUE" for each value, so that EnvironmentFile= of systemd and a shell read the same bytes.
func ToEnv(w io.Writer) Writer { return envWriter{bufio.NewWriter(w), map[string]string{}} }

func (w envWriter) Write(name string, e *apiv1.Entry, value io.Reader) error {
	text, err := io.ReadAll(io.LimitReader(value, shell.MaxVariable))
	if err != nil {
		return err
	}
	variable := underscores.Replace(name)
	switch {
	case !variableName().MatchString(variable):
		return UnfitError("the name of a variable has only letters, digits and _, and begins with no digit")
	case w.taken[variable] != "":
		return UnfitError(fmt.Sprintf("%s is the variable of %s already", variable, w.taken[variable]))
	}
	quoted, err := shell.Value(variable, string(text))
	if err != nil {
		return UnfitError(err.Error())
	}
	w.taken[variable] = name
	if e.GetExpires() != nil {
		fmt.Fprintln(w.out, expiryComment+expiryOf(e)) // out keeps its errors
	}
	_, err = fmt.Fprintf(w.out, "%s=%s\n", variable, quoted)
	return err
}

func (w envWriter) Close() error { return w.out.Flush() }
