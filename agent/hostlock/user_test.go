package hostlock

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/restartlock"
)

var testChange = []string{"/db/conf"}

// grantedUser returns a user that has the lock, and has run a command for one change.
func grantedUser(t *testing.T) *User {
	u := NewUser(testLock, func([]string) bool { return true })
	u.noteAnswer(apiv1.LockRequest_NEED_WANT, &apiv1.LockAnswer{Granted: true, Grant: "G1"}, nil)
	if !u.AtGate(testChange, true) || !u.MayRun() {
		t.Fatal("the user has the lock, and does not let the change through")
	}
	u.AtGate(nil, false)
	return u
}

func TestG17_UserTakesTheLockForACommandAndGivesItBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, web2 := startCluster(t)
		web2.mustGet()
		u, use := NewUser(testLock, nil), restartlock.Use{Works: true}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() {
			u.Run(t.Context(), UserOptions{
				Dir: func() string { return testDir }, Journal: func() string { return "j1" },
				Use:     func() (now restartlock.Use) { web1.change(func() { now = use }); return now },
				Purpose: func() *apiv1.LockPurpose { return &apiv1.LockPurpose{} },
				Ask: func(ctx context.Context, r *apiv1.LockRequest) (*apiv1.LockAnswer, error) {
					return web1.locks.Serve(ctx, r, Purpose{})
				},
				Rests: func() <-chan struct{} { return nil }, Log: slog.New(slog.DiscardHandler),
			})
		})
		u.MayRun()
		time.Sleep(10 * time.Second)
		if u.MayRun() || !u.IsRefused() || !strings.HasPrefix(u.Wait().String(), "web2 blocks") {
			t.Fatalf("another host has the lock, and the user says %q", u.Wait())
		}
		web2.request(apiv1.LockRequest_NEED_DONE)
		time.Sleep(10 * time.Second)
		if !u.MayRun() {
			t.Fatalf("the lock is free, and the user says %q", u.Wait())
		}
		web1.change(func() { use = restartlock.Use{Probes: true} })
		web2.mustWait("web1 blocks")
		web1.change(func() { use = restartlock.Use{} })
		web2.mustGet()
		if u.MayRun() {
			t.Error("the user has given the lock back, and lets a command start")
		}
	})
}

func TestG17_OnlyARepairFollowsUnderTheSameGrant(t *testing.T) {
	for _, use := range []restartlock.Use{{Probes: true}, {Fails: true}} {
		u := grantedUser(t)
		u.need(func() restartlock.Use { return use })
		if got := u.AtGate(testChange, true); got != use.Fails {
			t.Errorf("with %+v, the next change goes through: %t", use, got)
		}
	}
}

func TestG17_NoChangeGoesBeforeTheFirstCommand(t *testing.T) {
	u := NewUser(testLock, func([]string) bool { return true })
	u.need(func() restartlock.Use { return restartlock.Use{Works: true, First: true} })
	u.noteAnswer(apiv1.LockRequest_NEED_WANT, &apiv1.LockAnswer{Granted: true, Grant: "G1"}, nil)
	if u.AtGate(testChange, true) {
		t.Error("the change goes first")
	}
	u.Skip()
	if !u.AtGate(testChange, true) {
		t.Error("the change waits, although an operator has confirmed it")
	}
}

func TestG17_CommandThatStartsDuringALookKeepsTheLock(t *testing.T) {
	u := grantedUser(t)
	need, _ := u.need(func() restartlock.Use { u.MayRun(); return restartlock.Use{} })
	if need == apiv1.LockRequest_NEED_DONE {
		t.Error("the user gives the lock back while a command runs")
	}
}

func TestGrantOutlastsAnAbsentAgent(t *testing.T) {
	u := grantedUser(t)
	u.noteAnswer(apiv1.LockRequest_NEED_UNSPECIFIED, nil, errors.New("no agent"))
	if !u.MayRun() || u.Grant() != "G1" {
		t.Errorf("the grant is %q", u.Grant())
	}
}
