package hostlock

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/holdup"
	"syncagent/internal/restartlock"
	"syncagent/internal/sys/statefile"
)

// checkRows fails for each row of a table that no step of a test has taken, and for a row that an earlier one hides.
func checkRows[S, E comparable](t *testing.T, table transitions[S, E], taken map[[2]S]bool) {
	t.Helper()
	for _, row := range table {
		if !taken[[2]S{row.from, row.to}] || table.after(row.from, row.on) != row.to {
			t.Errorf("no step has taken the row %v", row)
		}
	}
}

func TestG17_LockIsLentOnlyWhenReady(t *testing.T) {
	complete := func(b *ledger) { b.noteRound(testLock, roundResult{}) }
	deny := func(b *ledger) { b.noteDenied(testLock, holdup.Fault("no rights")) }
	hinder := func(b *ledger) { b.noteHindered(testLock, "the disk is full", "") }
	type step struct {
		do   func(*ledger)
		want lockState
	}
	taken := map[[2]lockState]bool{}
	for name, steps := range map[string][]step{
		"rights are lost":  {{hinder, lockStarting}, {complete, lockReady}, {hinder, lockReady}, {deny, lockDenied}},
		"rights come late": {{deny, lockDenied}, {deny, lockDenied}, {hinder, lockDenied}, {complete, lockReady}},
	} {
		file := filepath.Join(t.TempDir(), "locks.json")
		if err := os.WriteFile(file, []byte(`{"/locks/db":[{"dir":"/etc/db","holds":true}]}`), 0o600); err != nil {
			t.Fatal(err)
		}
		b := Open(Options{File: file, Log: slog.New(slog.DiscardHandler)}).ledger
		l := b.byPrefix[testLock]
		for i, s := range steps {
			from := l.state
			s.do(b)
			taken[[2]lockState{from, l.state}] = true
			granted, alarmed := b.want(t).GetGranted(), len(b.denials()) > 0
			if l.state != s.want || !l.held || granted != (s.want == lockReady) || alarmed != (s.want == lockDenied) {
				t.Errorf("%s, step %d: state %d, want %d; held %t, granted %t, alarm %t", name, i, l.state, s.want, l.held, granted, alarmed)
			}
		}
	}
	checkRows(t, lockTransitions, taken)
}

func TestG17_StatesOfAUser(t *testing.T) {
	const want, skip = apiv1.LockRequest_NEED_WANT, apiv1.LockRequest_NEED_SKIP
	const repeat = apiv1.LockRequest_NEED_UNSPECIFIED
	take, lose := (*ledger).take, func(b *ledger) { b.noteLost(testLock) }
	breakFile := func(b *ledger) { b.file = statefile.At[savedLocks](filepath.Join(b.file.Name(), "below a file")) }
	type step struct {
		before  func(*ledger) // may be nil
		need    apiv1.LockRequest_Need
		want    userState
		granted bool
	}
	for name, steps := range map[string][]step{
		"lent":                          {{nil, want, userIdle, false}, {take, want, userHolds, true}, {nil, repeat, userHolds, true}},
		"not lent without a wish":       {{take, repeat, userIdle, false}},
		"skipped, and then lent":        {{nil, skip, userForced, false}, {nil, want, userForced, false}, {take, repeat, userHolds, true}},
		"skipped with the lock":         {{take, skip, userHolds, true}},
		"lost":                          {{take, want, userHolds, true}, {lose, want, userForced, false}, {lose, want, userForced, false}},
		"lost by another user":          {{nil, want, userIdle, false}, {lose, want, userIdle, false}},
		"a grant is not saved":          {{take, repeat, userIdle, false}, {breakFile, want, userIdle, false}},
		"a skip is not saved":           {{breakFile, skip, userIdle, false}},
		"the file breaks after a save":  {{nil, skip, userForced, false}, {breakFile, repeat, userForced, false}, {take, want, userHolds, true}},
		"skipped on a host that leaves": {{take, want, userHolds, true}, {func(b *ledger) { b.beginLeave() }, skip, userHolds, false}},
	} {
		b := startLedger(filepath.Join(t.TempDir(), "locks.json"))
		for i, s := range steps {
			if s.before != nil {
				s.before(b)
			}
			answer, _, err := b.answer(testLock, &apiv1.LockRequest{Dir: testDir, Need: s.need}, &Purpose{})
			if err != nil {
				t.Fatal(err)
			}
			if got := b.byPrefix[testLock].users[0].state; got != s.want || answer.GetGranted() != s.granted {
				t.Errorf("%s, step %d: state %d, want %d; answer %v", name, i, got, s.want, answer)
			}
		}
	}
}

func TestG17_AgentHearsOfEachSkip(t *testing.T) {
	looks := func(use restartlock.Use) func(*User) {
		return func(u *User) { u.need(func() restartlock.Use { return use }) }
	}
	confirm, rest := (*User).Skip, looks(restartlock.Use{})
	run := func(u *User) { u.MayRun(); looks(restartlock.Use{Works: true})(u) }
	report := func(u *User) { u.noteAnswer(apiv1.LockRequest_NEED_SKIP, &apiv1.LockAnswer{}, nil) }
	reportFails := func(u *User) { u.noteAnswer(apiv1.LockRequest_NEED_SKIP, nil, errors.New("no agent")) }
	earlierAnswer := func(u *User) { u.noteAnswer(apiv1.LockRequest_NEED_WANT, &apiv1.LockAnswer{}, nil) }
	age := func(*User) { time.Sleep(skipKept + time.Second) }
	type step struct {
		do   func(*User)
		want skipState
	}
	synctest.Test(t, func(t *testing.T) {
		taken := map[[2]skipState]bool{}
		for name, steps := range map[string][]step{
			"used":         {{confirm, skipNew}, {earlierAnswer, skipNew}, {report, skipReported}, {run, skipReported}, {rest, skipNone}},
			"repeated":     {{confirm, skipNew}, {report, skipReported}, {confirm, skipNew}, {confirm, skipNew}},
			"not needed":   {{confirm, skipNew}, {report, skipReported}, {rest, skipReported}, {age, skipReported}, {rest, skipNone}},
			"for a repair": {{confirm, skipNew}, {age, skipNew}, {looks(restartlock.Use{Fails: true}), skipNew}},
			"agent is away": {
				{confirm, skipNew}, {reportFails, skipNew}, {run, skipNew}, {rest, skipOverUnreported},
				{confirm, skipNew}, {run, skipNew}, {rest, skipOverUnreported}, {report, skipNone},
			},
		} {
			u := NewUser(testLock, nil)
			for i, s := range steps {
				from := u.skip
				s.do(u)
				taken[[2]skipState{from, u.skip}] = true
				permitted := u.Grant() != ""
				need, _ := u.need(func() restartlock.Use { return restartlock.Use{Works: true} })
				reports := need == apiv1.LockRequest_NEED_SKIP
				if u.skip != s.want || permitted != (s.want == skipNew || s.want == skipReported) || reports != (s.want != skipNone) {
					t.Errorf("%s, step %d: state %d, want %d; permitted %t, %s", name, i, u.skip, s.want, permitted, need)
				}
			}
		}
		checkRows(t, skipTransitions, taken)
	})
}
