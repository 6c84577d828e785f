package trigger

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/sys/stall"
)

func TestProgramThatHangsIsNotStarted(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "reload")
	if err := os.WriteFile(program, []byte("#!/bin/sh\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		mount := make(chan bool)
		defer close(mount)
		_, _ = stall.Read(program, func() (bool, error) { return <-mount, nil }) // an earlier run still waits for the file
		r := Command{Args: []string{program}, Timeout: time.Minute}.Run(t.Context(), nil)
		if !errors.Is(r.Err, stall.ErrHangs) || r.Took != time.Minute {
			t.Errorf("after %s: %v", r.Took, r.Err)
		}
	})
}
