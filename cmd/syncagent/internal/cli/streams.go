package cli

import (
	"context"
	"io"
	"os"

	"golang.org/x/term"
)

// Output is standard output. It keeps the first error, so commands can print without checking: Program.Run reports it at the end.
type Output struct {
	w   io.Writer
	err error
}

// Write implements io.Writer.
func (o *Output) Write(b []byte) (int, error) {
	if o.err != nil {
		return 0, o.err
	}
	n, err := o.w.Write(b)
	o.err = err
	return n, err
}

// Err returns the first error of a write.
func (o *Output) Err() error { return o.err }

// IsTerminal reports whether the output is a terminal.
func (o *Output) IsTerminal() bool { return isTerminal(o.w) }

// Input is standard input. A read ends when ctx does, so a command can be interrupted while it waits for input.
type Input struct {
	ctx context.Context //nolint:containedctx // an io.Reader has no other place for it
	r   io.Reader
}

// Read implements io.Reader.
func (i *Input) Read(b []byte) (n int, err error) {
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

// IsTerminal reports whether the input is a terminal.
func (i *Input) IsTerminal() bool { return isTerminal(i.r) }

func isTerminal(v any) bool {
	f, ok := v.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
