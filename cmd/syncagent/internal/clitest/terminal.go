package clitest

import (
	"io"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// OnTerminal calls fn with a new pseudo-terminal, and returns what fn printed there.
func OnTerminal(t *testing.T, fn func(terminal *os.File)) string {
	t.Helper()
	return OnWatchedTerminal(t, io.Discard, fn)
}

// OnWatchedTerminal is OnTerminal, and also passes the output to watcher as it appears.
func OnWatchedTerminal(t *testing.T, watcher io.Writer, fn func(terminal *os.File)) string {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("no pseudo-terminals:", err)
	}
	defer screen.Close() //nolint:errcheck // read only
	number, err := unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	shown := make(chan []byte, 1)
	go func() {
		text, _ := io.ReadAll(io.TeeReader(screen, watcher)) // it ends with EIO when the terminal is closed
		shown <- text
	}()
	fn(terminal)
	if err := terminal.Close(); err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(<-shown), "\r\n", "\n")
}
