package interrupt

import (
	"context"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
)

func TestGuardCleansUpAfterWorkThatHangs(t *testing.T) {
	const variable = "INTERRUPT_TEST_DIR"
	if dir := os.Getenv(variable); dir != "" {
		_ = Guard(t.Context(), func(ctx context.Context) error {
			Temporary(ctx, dir)
			_, err := os.Stdout.Write(make([]byte, 4<<20)) // more than the pipe takes
			return err
		})
		return
	}
	var all sync.WaitGroup
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGABRT, syscall.SIGSEGV} {
		dir := t.TempDir()
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), variable+"="+dir)
		out, err := child.StdoutPipe()
		if err == nil {
			err = child.Start()
		}
		if err != nil {
			t.Error(err)
			break
		}
		all.Go(func() {
			_, _ = out.Read(make([]byte, 1)) // the exit code shows any failure
			_ = child.Process.Signal(s)
			_ = child.Wait()
			if _, err := os.Stat(dir); err == nil || child.ProcessState.ExitCode() != 128+int(s) {
				t.Errorf("%v: %v, the directory is left: %v", s, child.ProcessState, err == nil)
			}
		})
	}
	all.Wait()
}
