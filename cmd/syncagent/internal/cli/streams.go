package cli

import (
	"context"
	"io"
	"os"
	"strings"
	"syscall"

	"golang.org/x/term"

	"syncagent/agent/keys"
	"syncagent/internal/text/printable"
)

// Output is standard output. It keeps the first error, so commands can print without checking: Program.Run reports it at the end.
//
// A pipe or file gets exactly what was written. On a terminal all text passes through package printable, whatever command prints it.
type Output struct {
	w        io.Writer
	err      error
	first    byte // of the output; 0: none yet
	terminal bool
	escapes  bool   // text passes through printable.Text
	pending  string // the end of the last write, if the next one decides how it is shown
}

func newOutput(w io.Writer) *Output {
	terminal := isTerminal(w)
	return &Output{w: w, terminal: terminal, escapes: terminal}
}

// ForPeople escapes the output in a pipe, too. It is for reports that quote errors: those are read through grep or less, and
// scripts use -o json, whose meaning does not change.
func (o *Output) ForPeople() { o.escapes = true }

// Write implements io.Writer.
func (o *Output) Write(b []byte) (n int, err error) {
	if o.err != nil {
		return 0, o.err
	}
	if o.first == 0 && len(b) > 0 {
		o.first = b[0]
	}
	if !o.escapes {
		n, o.err = o.w.Write(b)
		return n, o.err
	}
	var text string
	text, o.pending = printable.Cut(o.pending + string(b))
	_, o.err = io.WriteString(o.w, strings.ReplaceAll(printable.Text(text), paintMark, "\x1b"))
	if o.err != nil {
		return 0, o.err
	}
	return len(b), nil
}

// flush writes what Write has held back, at the end of the output.
func (o *Output) flush() {
	if o.pending != "" && o.err == nil {
		_, o.err = io.WriteString(o.w, printable.Text(o.pending))
	}
	o.pending = ""
}

// Err returns the first error of a write.
func (o *Output) Err() error { return o.err }

// IsTerminal reports whether the output is a terminal.
func (o *Output) IsTerminal() bool { return o.terminal }

// Input is standard input. A read ends when ctx does, so a command can be interrupted while it waits for input.
type Input struct {
	ctx context.Context //nolint:containedctx // an io.Reader has no other place for it
	r   io.Reader
}

// Read implements io.Reader.
func (i *Input) Read(b []byte) (n int, err error) {
	if f, ok := i.r.(*os.File); ok && keys.Drained(f) {
		return 0, errKeyTookInput()
	}
	type result struct {
		data []byte
		err  error
	}
	done := make(chan result, 1)
	own := make([]byte, len(b)) // the caller may reuse b as soon as this returns
	go func() {
		n, err := i.r.Read(own)
		done <- result{own[:n], err}
	}()
	select {
	case <-i.ctx.Done():
		return 0, i.ctx.Err()
	case r := <-done:
		return copy(b, r.data), r.err
	}
}

// File describes the regular file that the input is redirected from; nil if there is none. The deleted temporary file of a shell's
// here-document does not count.
func (i *Input) File() os.FileInfo {
	file, isFile := i.r.(*os.File)
	if !isFile {
		return nil
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Nlink == 0 {
		return nil
	}
	return info
}

// open returns the input for Env.Open. Closing it has no effect.
func (i *Input) open() io.ReadCloser {
	unclosed := io.NopCloser(i)
	file, isFile := i.r.(*os.File)
	if !isFile {
		return unclosed
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return unclosed
	}
	return struct {
		io.ReadCloser
		io.Seeker
	}{unclosed, file}
}

// IsTerminal reports whether the input is a terminal.
func (i *Input) IsTerminal() bool { return isTerminal(i.r) }

// Width returns the number of columns of the terminal; 0 if the output is none, or does not say.
func (o *Output) Width() int { return widthOf(o.w) }

// StderrWidth is Output.Width for standard error.
func (env *Env) StderrWidth() int { return widthOf(env.RawStderr) }

func widthOf(w io.Writer) int {
	f, isFile := w.(*os.File)
	if !isFile {
		return 0
	}
	columns, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return columns
}

func isTerminal(v any) bool {
	f, ok := v.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
