package e2e

import (
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/test/process"
)

// The reader of the log is gone, or reads no more. Files and commands continue, and SIGTERM still ends the process.
func TestLogCannotStopTheWork(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(reader, writer *os.File) error{
		"gone": func(reader, _ *os.File) error { return reader.Close() },
		"hangs": func(_, writer *os.File) error {
			size, err := unix.FcntlInt(writer.Fd(), unix.F_GETPIPE_SZ, 0)
			if err == nil {
				_, err = writer.Write(make([]byte, size))
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := process.NewFleet(t, "a").Hosts[0]
			reader, writer, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer reader.Close()
			defer writer.Close()
			if err := spoil(reader, writer); err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			start := func(args ...string) (stop func()) {
				cmd := h.Command(args...)
				cmd.Stdout, cmd.Stderr = writer, writer
				if err := cmd.Start(); err != nil {
					t.Fatal(err)
				}
				return func() {
					_ = cmd.Process.Signal(syscall.SIGTERM)
					stuck := time.AfterFunc(process.Patience, func() { _ = cmd.Process.Kill() })
					defer stuck.Stop()
					if err := cmd.Wait(); err != nil {
						t.Errorf("%s: %v", args[0], err)
					}
				}
			}
			defer start("agent")()
			process.Eventually(t, func() error { return h.Put("/app/x", "0") })
			defer start("mirror", "/app", dir+"/out", "-v", "--state-dir", dir+"/state", "--on-change", "cp $SYNCAGENT_DIR/x "+dir+"/loaded")()
			for _, value := range []string{"1", "2"} {
				h.Must("put", "/app/x", value)
				process.Eventually(t, func() error { return process.FileIs(dir+"/loaded", value) })
			}
		})
	}
}
