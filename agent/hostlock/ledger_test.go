package hostlock

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
)

const (
	testLock = "/locks/db"
	testDir  = "/etc/db"
)

// startLedger returns the ledger of an agent that starts with a file, once its first round has ended.
func startLedger(file string) *ledger {
	b := Open(Options{File: file, Log: slog.New(slog.DiscardHandler)}).ledger
	b.follow([]Mirror{{Dir: testDir, Lock: testLock}})
	b.noteRound(testLock, roundResult{})
	return b
}

// take is a round in which the host gets the lock.
func (b *ledger) take() { b.noteRound(testLock, roundResult{asked: true, took: true}) }

// want is a request of the mirror for the lock.
func (b *ledger) want(t *testing.T) *apiv1.LockAnswer {
	t.Helper()
	answer, _, err := b.answer(testLock, &apiv1.LockRequest{Dir: testDir, Need: apiv1.LockRequest_NEED_WANT}, &Purpose{})
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

func TestG17_HolderKeepsItsLockAndItsGrantOverARestart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "locks.json")
	before := startLedger(file)
	before.take()
	first := before.want(t)

	after := startLedger(file)
	if own, _, _ := after.needs(testLock); !own.Holds {
		t.Error("the agent gives the lock back before the mirror has asked")
	}
	if again := after.want(t); !again.GetGranted() || again.GetGrant() == "" || again.GetGrant() != first.GetGrant() {
		t.Errorf("got %v after the restart, and %v before it", again, first)
	}

	after.noteLost(testLock)
	after.take()
	if next := after.want(t); !next.GetGranted() || next.GetGrant() == first.GetGrant() {
		t.Errorf("got %v after the lock was lost, and %v before", next, first)
	}
}

func TestFailingHolderGoesFirstOnlyWithAFileThatNeedsItsLock(t *testing.T) {
	b := startLedger(filepath.Join(t.TempDir(), "locks.json"))
	b.take()
	serve := func(r *apiv1.LockRequest) {
		if _, err := b.Serve(t.Context(), r, Purpose{}); err != nil {
			t.Fatal(err)
		}
	}
	serve(&apiv1.LockRequest{Prefix: testLock, Dir: testDir, Need: apiv1.LockRequest_NEED_WANT, Fails: true})
	for _, needed := range []string{"/locks/other", testLock} {
		serve(&apiv1.LockRequest{Prefix: needed, Dir: "/published", Trial: true})
		if got := b.HoldsAndFails("", true); got != (needed == testLock) {
			t.Errorf("with a file that needs %s, it goes first: %t", needed, got)
		}
	}
	if len(b.byPrefix) != 1 {
		t.Error("a file that waits has added a lock")
	}
}

// A trial that is taken back removes its new service, which may have the lock. The next trial starts it again, with another journal.
func TestG17_ServiceOfAnEarlierTrialDoesNotKeepItsSuccessorOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startLedger(filepath.Join(t.TempDir(), "locks.json"))
		b.take()
		gets := func(r *apiv1.LockRequest, writes ...record.ID) bool {
			r.Prefix, r.Need = testLock, apiv1.LockRequest_NEED_WANT
			answer, _, err := b.answer(testLock, r, &Purpose{Writes: writes, Probes: true})
			if err != nil {
				t.Fatal(err)
			}
			return answer.GetGranted()
		}
		follower := Mirror{Dir: "/published"}
		pass := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); b.follow([]Mirror{follower}) {
				time.Sleep(time.Second)
			}
		}
		trial := &apiv1.LockRequest{Dir: follower.Dir, Trial: true}
		if !gets(trial) || !gets(&apiv1.LockRequest{Dir: testDir, Journal: "first"}, record.ID{1}) {
			t.Fatal("the first trial or its service lacks the lock")
		}
		pass(2 * wishKept)

		second := &apiv1.LockRequest{Dir: testDir, Journal: "second"}
		if !gets(second) {
			t.Error("the service waits for one that has stopped")
		}
		b.done(testLock, second)
		b.done(testLock, trial)
		pass(wishKept - time.Second)
		if own, _, _ := b.needs(testLock); !own.Holds {
			t.Error("the lock goes back before a service that the trial has stopped can return")
		}
		pass(2 * time.Second)
		if own, _, _ := b.needs(testLock); own.Holds {
			t.Error("the host keeps the lock for a service that is gone")
		}
	})
}

func TestHolderNamesNoTimeBeforeItsFirstRound(t *testing.T) {
	file := filepath.Join(t.TempDir(), "locks.json")
	before := startLedger(file)
	before.take()
	before.want(t)

	after := Open(Options{File: file, Log: slog.New(slog.DiscardHandler)})
	const want = "this host has held the restart lock /locks/db since before its agent started: "
	if got := after.Note(&apiv1.Mirror{Dir: testDir}); !strings.HasPrefix(got, want) {
		t.Errorf("got the note %q, want it to begin with %q", got, want)
	}
}

func TestG17_LockThatCannotBeRecordedIsNotGranted(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "missing")
	b := startLedger(filepath.Join(dir, "locks.json"))
	b.take()
	if answer := b.want(t); answer.GetGranted() || !strings.Contains(answer.GetReason().GetCause(), "cannot record the lock") {
		t.Errorf("got %v without the file", answer)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if answer := b.want(t); !answer.GetGranted() {
		t.Errorf("got %v although the file can be written again", answer)
	}
}

func TestLedgerLogsEachNewReasonOfAWaitOnce(t *testing.T) {
	var log strings.Builder
	b := startLedger(filepath.Join(t.TempDir(), "locks.json"))
	b.log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	deny := func(why string) func() { return func() { b.noteDenied(testLock, holdup.Fault(why)) } }
	for i, step := range []struct {
		do     func()
		reason string // as the log writes it; empty: no line
	}{{deny("first"), "first"}, {deny("first"), ""}, {deny("second"), "second"}, {b.take, `""`}, {b.take, ""}} {
		log.Reset()
		step.do()
		want := ""
		if step.reason != "" {
			want = `level=DEBUG msg="the reason of a wait for a restart lock has changed" lock=/locks/db reason=` + step.reason + "\n"
		}
		if _, got, _ := strings.Cut(log.String(), " "); got != want { // without the time
			t.Errorf("step %d logs %q, want %q", i, got, want)
		}
	}
}
