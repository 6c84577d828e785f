package mirrors

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	apiv1 "syncagent/agent/api/v1"
)

const testLock = "/locks/db"

// startLocks returns the locks of an agent that starts with a file, once its first round has ended.
func startLocks(file string) *lockRounds {
	all := newLocks(&waveNetwork{Options: Options{Log: slog.New(slog.DiscardHandler)}})
	all.open(file)
	l := all.named(testLock)
	l.known = true
	return &lockRounds{all: all, l: l}
}

func (r *lockRounds) want(t *testing.T) *apiv1.LockAnswer {
	t.Helper()
	answer, _, err := r.all.answer(testLock, &apiv1.LockRequest{Dir: "/etc/db", Need: apiv1.LockRequest_NEED_WANT})
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

func TestG17_HolderKeepsItsLockAndItsGrantOverARestart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "locks.json")
	before := startLocks(file)
	before.l.held = true
	first := before.want(t)

	after := startLocks(file)
	if own, _, _ := after.needs(); !own.Holds {
		t.Error("the agent gives the lock back before the mirror has asked")
	}
	if again := after.want(t); !again.GetGranted() || again.GetGrant() == "" || again.GetGrant() != first.GetGrant() {
		t.Errorf("got %v after the restart, and %v before it", again, first)
	}

	after.lose()
	after.l.held = true
	if next := after.want(t); !next.GetGranted() || next.GetGrant() == first.GetGrant() {
		t.Errorf("got %v after the lock was lost, and %v before", next, first)
	}
}

func TestG17_LockThatCannotBeRecordedIsNotGranted(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "missing")
	r := startLocks(filepath.Join(dir, "locks.json"))
	r.l.held = true
	if answer := r.want(t); answer.GetGranted() || !strings.Contains(answer.GetWhy(), "cannot record the lock") {
		t.Errorf("got %v without the file", answer)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if answer := r.want(t); !answer.GetGranted() {
		t.Errorf("got %v although the file can be written again", answer)
	}
}
