package staging

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A host takes each rollout once, also when it was started again, and whatever order states are looked at in.
func TestRolloutThatWasLeftDoesNotComeBack(t *testing.T) {
	dir := t.TempDir()
	r := OpenTaken(dir)
	if !r.take("/conf", "one", 5) || !r.take("/conf", "one", 6) {
		t.Fatal("not taken")
	}
	r.leave("/conf", 4) // an older state
	if !r.take("/conf", "one", 7) {
		t.Error("an older state ended it")
	}
	r.leave("/conf", 8)
	if r.take("/conf", "one", 9) || OpenTaken(dir).take("/conf", "one", 10) {
		t.Error("it came back")
	}
	if !r.take("/conf", "two", 9) || !r.take("/conf", "three", 10) || r.take("/conf", "two", 11) {
		t.Error("a newer one has to replace it for good")
	}
	if again := OpenTaken(dir); !again.take("/conf", "three", 1) {
		t.Error("a restart ended it")
	}
}

func TestFailureToSaveIsLogged(t *testing.T) {
	var log strings.Builder
	r := OpenTaken(filepath.Join(t.TempDir(), "missing"))
	r.Log = slog.New(slog.NewTextHandler(&log, nil))
	r.take("/conf", "one", 1)
	if !strings.Contains(log.String(), "rollouts.json") {
		t.Errorf("the log does not name the file: %q", log.String())
	}
}

func TestUnreadableFileIsReported(t *testing.T) {
	dir := t.TempDir()
	if err := OpenTaken(dir).Err(); err != nil {
		t.Errorf("without a file: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "rollouts.json"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r := OpenTaken(dir)
	if err := r.Err(); err == nil || !strings.Contains(err.Error(), "rollouts.json") {
		t.Errorf("an empty file: %v, want an error that names it", err)
	}
	if !r.take("/conf", "one", 1) || OpenTaken(dir).Err() != nil {
		t.Error("the next rollout does not repair the file")
	}
}
