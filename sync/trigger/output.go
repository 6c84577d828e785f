package trigger

import (
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"syncagent/internal/sys/children"
)

// lateOutput is how long output is still collected after a command has ended, if a process that it started holds the pipe open.
const lateOutput = 100 * time.Millisecond

// output collects what a command prints.
type output struct {
	reader, writer *os.File
	text           capped
	copied         chan error
}

func newOutput() (*output, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	o := &output{reader: reader, writer: writer, text: capped{limit: maxOutput}, copied: make(chan error, 1)}
	go func() {
		_, err := io.Copy(&o.text, reader)
		o.copied <- err
	}()
	return o, nil
}

// finish returns the output of a command that has ended.
func (o *output) finish() []byte {
	_ = o.writer.Close() // this process has written nothing
	_ = o.reader.SetReadDeadline(time.Now().Add(lateOutput))
	if err := <-o.copied; err != nil {
		_ = o.reader.SetReadDeadline(time.Time{})
		o.takeWaiting()
		go discard(o.reader)
	} else {
		_ = o.reader.Close()
	}
	return o.text.bytes()
}

// takeWaiting collects what the pipe holds now. On a busy host the deadline can pass before the last lines of the command are read.
func (o *output) takeWaiting() {
	conn, err := o.reader.SyscallConn()
	if err != nil {
		return
	}
	_ = conn.Read(func(fd uintptr) bool {
		waiting := make([]byte, maxOutput)
		n, _ := syscall.Read(int(fd), waiting) // the pipe does not block
		_, _ = o.text.Write(waiting[:max(n, 0)])
		return true
	})
}

// discard reads a pipe until the last program in the background has closed it: without a reader, its next line would kill it. The
// reader is a process of its own, so that such a program also survives the end of this one.
func discard(pipe *os.File) {
	defer pipe.Close() //nolint:errcheck // only read
	cat := exec.Command("cat")
	cat.Stdin, cat.Dir, cat.SysProcAttr = pipe, "/", &syscall.SysProcAttr{Setsid: true}
	if wait, err := children.Start(cat); err == nil {
		_ = wait() // if it was killed, the copy below takes over
	}
	_, _ = io.Copy(io.Discard, pipe)
}

// capped keeps the last bytes written to it, where a failed command says why, and never blocks the command.
type capped struct {
	buf   []byte
	limit int
}

func (c *capped) Write(p []byte) (int, error) {
	c.buf = append(c.buf, p...)
	if len(c.buf) > 2*c.limit { // not at each write
		c.buf = append(c.buf[:0], c.last()...)
	}
	return len(p), nil
}

func (c *capped) last() []byte { return c.buf[max(0, len(c.buf)-c.limit):] }

func (c *capped) bytes() []byte {
	return slices.Clone(c.last())
}
