package trigger

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A supervisor sends SIGTERM to all processes of a service, and a command may die of it before its owner has noticed the stop.
func TestCommandThatDiesOfAStopIsInterrupted(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"kill $$", "exit 143"} {
		b := &bench{t: t, out: filepath.Join(t.TempDir(), "pid"), r: New(Options{})}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		ended := make(chan Result, 1)
		go func() {
			ended <- Command{Args: []string{"sh", "-c", `echo $$ > "$0"; ` + end, b.out}, Timeout: time.Minute}.Run(ctx, nil)
		}()
		b.eventually("the command has ended", func() bool {
			pid, err := strconv.Atoi(strings.TrimSpace(b.output()))
			return err == nil && syscall.Kill(pid, 0) != nil
		})
		stop()
		if r := <-ended; !errors.Is(r.Err, context.Canceled) {
			t.Errorf("%s: %v", end, r.Err)
		}
	}
}

func TestCommandThatKillsItselfOrTimesOutFails(t *testing.T) {
	t.Parallel()
	for line, c := range map[string]struct {
		timeout time.Duration
		want    string
	}{
		"kill $$":    {time.Minute, "signal: terminated"},
		"kill -9 $$": {time.Minute, "signal: killed"},
		"sleep 100":  {10 * time.Millisecond, "timed out"},
	} {
		r := Command{Args: []string{"sh", "-c", line}, Timeout: c.timeout}.Run(t.Context(), nil)
		if r.Err == nil || !strings.Contains(r.Err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", line, r.Err, c.want)
		}
	}
}
