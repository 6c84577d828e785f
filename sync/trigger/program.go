package trigger

import (
	"bufio"
	"context"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/stall"
)

// maxFirstLine is how much of a script Linux reads to find its interpreter.
const maxFirstLine = 256

// awaitProgram returns when the file of a program and that of its interpreter answer, or stall.ErrHangs at the end of ctx.
//
// Go starts a child by vfork, and its scheduler cannot interrupt that. If the child hangs before it has loaded its program, the next
// garbage collection stops the whole process, until the mount answers.
func awaitProgram(ctx context.Context, file string) error {
	for {
		_, err := stall.Read(file, func() (string, error) {
			if line, isScript := strings.CutPrefix(firstLine(file), "#!"); isScript {
				interpreter, _, _ := strings.Cut(strings.TrimSpace(line), " ")
				firstLine(interpreter)
			}
			return "", nil
		})
		if err == nil || !pause.For(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

// firstLine returns the beginning of a file, or nothing: starting the program reports what is wrong with it. Opening asks the server of a
// file system, where a stat may come from a cache.
func firstLine(file string) string {
	f, err := os.OpenFile(file, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0)
	if err != nil {
		return ""
	}
	defer f.Close() //nolint:errcheck // opened for reading
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	line, _ := bufio.NewReader(io.LimitReader(f, maxFirstLine)).ReadString('\n')
	return line
}
