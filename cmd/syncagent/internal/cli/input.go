package cli

import (
	"errors"
	"io"
	"os"
	"regexp"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/usertext"
)

// OpenFile opens a file that the user named. What names its role in errors.
func OpenFile(what, name string) (*os.File, error) {
	f, err := os.Open(userfile.ExpandHome(name)) // no shell replaces the ~ in @~/FILE
	if err != nil {
		return nil, ReadFailure(what, name, err)
	}
	if keys.Drained(f) {
		_ = f.Close()
		return nil, errKeyTookInput()
	}
	return f, nil
}

func errKeyTookInput() error {
	return Usagef("the key and other input cannot come from the same pipe").WithHint("give one of them as a file, or as <(COMMAND)")
}

// Open is OpenFile for an input that may be -, standard input. The command can be interrupted while it waits for a pipe or reads a device.
// The result is an io.Seeker only if the input is a regular file.
func (env *Env) Open(what, name string) (io.ReadCloser, error) {
	if name == "-" {
		return env.Stdin.open(), nil
	}
	if userfile.IsRegular(userfile.ExpandHome(name)) {
		return OpenFile(what, name)
	}
	ctx := env.Stdin.ctx
	type result struct {
		file *os.File
		err  error
	}
	opened := make(chan result, 1)
	go func() { // a named pipe blocks until it has a writer
		f, err := OpenFile(what, name)
		opened <- result{f, err}
	}()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case r := <-opened:
		if r.err != nil {
			return nil, r.err
		}
		return struct {
			io.Reader
			io.Closer
		}{&Input{ctx, r.file}, r.file}, nil
	}
}

// TextOf returns the text that an argument stands for: the content of @FILE, standard input for -, or the argument itself. Seen
// reports the last case, in which other users of the host can see the text.
func (env *Env) TextOf(what, word string, limit int) (text string, seen bool, err error) {
	var b []byte
	if name, isFile := strings.CutPrefix(word, "@"); isFile {
		b, err = ReadFile(what, name, limit)
	} else if word == "-" {
		b, err = readLimited(env.Stdin, "standard input", limit)
	} else {
		return word, true, nil
	}
	return string(b), false, err
}

// ReadFile reads a text file that the user named. More than limit bytes are an error.
func ReadFile(what, name string, limit int) ([]byte, error) {
	f, err := OpenFile(what, name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read only
	return readLimited(f, what+" "+name, limit)
}

// ReadLines is ReadFile for a list, and refuses a file in which no line matches like. Errors in a list quote its words, and the wrong
// file may hold a key or passwords.
// The name - is standard input.
func (env *Env) ReadLines(what, name string, limit int, like *regexp.Regexp) (text []byte, err error) {
	if name == "-" {
		name = "standard input"
		text, err = readLimited(env.Stdin, name, limit)
	} else {
		text, err = ReadFile(what, name, limit)
	}
	if err == nil && !like.Match(text) {
		return nil, Usagef("%s is no %s: no line of it looks like one", name, what)
	}
	return text, err
}

// comment matches what may have any bytes in policies, lists and key files.
var comment = lazyregexp.New(`#.*`)

// readLimited reads a text. More than limit bytes are an error.
func readLimited(r io.Reader, what string, limit int) ([]byte, error) {
	b, err := usertext.ReadUnchecked(r, limit)
	if errors.Is(err, usertext.ErrTooLong) {
		return nil, TooLarge(what, limit)
	}
	if err != nil {
		return nil, api.Errorf("file", "read %s: %w", what, ioerr.Reason(err))
	}
	if usertext.Valid(b) {
		return b, nil
	}
	if err := usertext.Check(comment().ReplaceAll(b, nil)); err != nil {
		return nil, Usagef("%s: %v", what, err)
	}
	return b, nil
}

// TooLarge returns the error for an input of more than limit bytes.
func TooLarge(what string, limit int) *api.Error {
	return api.Errorf(api.CodeTooLarge, "%s is over the limit of %d bytes", what, limit)
}
