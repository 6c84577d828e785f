package crdtstore

import (
	"errors"
	"slices"
	"testing"
	"time"

	"syncagent/internal/record"
)

// correctedPair returns two hosts. The clock of b has been three minutes ahead, and before has run in that time.
func correctedPair(t *testing.T, before func(a, b *node)) (n *testNet, a, b *node) {
	n, a, b, _ = three(t, 1)
	b.clock.setOffset(3 * time.Minute)
	b.put("/ahead", "1")
	before(a, b)
	b.clock.setOffset(0)
	b.settle()
	return n, a, b
}

func TestCorrectedClockJudgesNewValues(t *testing.T) {
	t.Parallel()
	beat := func(a, b *node) {
		a.register("/backend", "up")
		b.pull(a)
	}
	n, a, b := correctedPair(t, beat)
	n.clock.advance(time.Second)
	beat(a, b)
	if got := b.get("/backend"); got != "up" {
		t.Errorf("a heartbeat that came after the correction shows %q", got)
	}
	n.clock.advance(time.Minute)
	if got := b.get("/backend"); got != "-" {
		t.Errorf("after its TTL it shows %q", got)
	}
}

func TestCorrectedClockBringsNoExpiredValueBack(t *testing.T) {
	t.Parallel()
	n, a, b := correctedPair(t, func(a, b *node) {
		a.write(Op{Path: "/secret", Value: []byte("s"), Expires: a.AgentTime().Add(2 * time.Minute)})
		b.pull(a)
	})
	for _, when := range []string{"after the correction", "after a restart"} {
		b.put("/turn", when)
		b.pull(a)
		if got, wants := b.get("/secret"), b.loop.Wants.Len(); got != "-" || wants > 0 {
			t.Errorf("%s: /secret shows %q, and %d values are asked for", when, got, wants)
		}
		b.stop()
		b = n.start("b", b.disk)
		b.settle()
	}
}

func TestCorrectedClockHidesNoVersion(t *testing.T) {
	t.Parallel()
	_, _, b := correctedPair(t, func(a, b *node) {
		a.put("/x", "old")
		a.clock.setOffset(12 * time.Minute) // due only by the clock that is ahead
		a.put("/x", "new")
		b.pull(a)
	})
	if got := b.get("/x"); got != "new" {
		t.Errorf("/x has gone back to %q", got)
	}
	if b.put("/x", "newer"); b.get("/x") != "newer" {
		t.Errorf("after a put, /x shows %q", b.get("/x"))
	}
}

func (nd *node) register(path, text string) record.Version {
	return nd.write(Op{Path: path, Value: []byte(text), Expires: nd.AgentTime().Add(time.Minute), Registration: true})
}

// recantRegistrations returns the paths that were taken back.
func (nd *node) recantRegistrations(t *testing.T) (paths []string) {
	err := nd.RecantRegistrations(t.Context(), func(some []string) error {
		paths = some
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func TestRegistrationsFromTheFutureNeedNoOperator(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/x", "good")
	a.clock.setOffset(time.Hour)
	ahead := a.register("/backend", "ahead")
	b.pull(a)
	a.clock.setOffset(0)
	a.ClockAhead()
	eventually(t, "agent time follows", func() bool { return aheadOf(n, a.AgentTime().UnixMilli()) < time.Minute })
	a.register("/backend", "up")
	b.pull(a)
	if got := b.get("/backend"); got != "up" {
		t.Errorf("after the correction b shows %q", got)
	}

	a.stop() // before a peer has confirmed the clock
	a = n.start("a", a.disk)
	if got := a.recantRegistrations(t); !slices.Equal(got, []string{"/backend"}) {
		t.Errorf("it has taken back %q", got)
	}
	b.pull(a)
	b.compact()
	a.caughtUpNow()
	snapshot, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Close()
	if got, err := snapshot.Outcome("/backend", ahead, true); got != OutcomeReplaced || err != nil {
		t.Errorf("a file with that version would wait for it: %v, %v", got, err)
	}
	n.clock.advance(55 * time.Minute)
	for _, nd := range []*node{a, b} {
		nd.put("/turn", "v")
		nd.settle()
		if backend, x := nd.get("/backend"), nd.get("/x"); backend != "-" || x != "good" {
			t.Errorf("when the time has come, %s shows %q and %q", nd.name, backend, x)
		}
	}
}

func TestG4_OrdinaryWriteFromTheFutureIsNotTakenBackWithRegistrations(t *testing.T) {
	t.Parallel()
	_, a, _, _ := three(t, 1)
	a.clock.setOffset(time.Hour)
	a.register("/backend", "ahead")
	a.put("/x", "ahead")
	a.clock.setOffset(0)
	_, err := a.Write(t.Context(), []Op{{Path: "/y"}})
	if confirmed := a.ConfirmClock(t.Context()); !errors.Is(err, ErrClock) || confirmed != nil || a.get("/x") != "ahead" {
		t.Errorf("/x shows %q, after %v and %v", a.get("/x"), err, confirmed)
	}
	if _, err := a.ResetClock(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := a.recantRegistrations(t); len(got) > 0 {
		t.Errorf("it has taken back %q", got)
	}
}

func TestWrongStepBackOfARegisteredHostBringsNoExpiredValueBack(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	b.write(Op{Path: "/secret", Value: []byte("s"), Expires: b.AgentTime().Add(90 * time.Minute)})
	a.pull(b)
	n.clock.advance(2 * time.Hour)
	b.put("/turn", "v") // the clock of the test wakes no timer
	a.register("/backend", "up")
	a.clock.setOffset(-time.Hour)
	a.register("/backend", "behind")
	a.pull(b)
	a.settle()
	if got := a.get("/secret"); got != "-" || aheadOf(n, a.AgentTime().UnixMilli()) > -time.Minute {
		t.Errorf("/secret shows %q, and agent time is %s ahead", got, aheadOf(n, a.AgentTime().UnixMilli()))
	}
}

// The file of a mirror may be older than its store, as after a rebuild.
func TestHostWithItsClockBehindTakesNoReplacedVersionForRecanted(t *testing.T) {
	t.Parallel()
	_, a, b, _ := three(t, 1)
	a.clock.setOffset(time.Hour)
	compacted := a.put("/x", "v")
	compacted.HLC--
	b.pull(a)
	b.caughtUpNow()
	snapshot, err := b.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Close()
	if got, err := snapshot.Outcome("/x", compacted, true); got != OutcomePending || err != nil {
		t.Errorf("a mirror would remove its file: %v, %v", got, err)
	}
}

func TestRegistrationsOfOthersHoldAgentTimeUntilAPeerConfirmsTheClock(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.clock.setOffset(time.Hour)
	b.clock.setOffset(time.Hour)
	a.register("/backend", "ahead")
	b.pull(a)
	b.clock.setOffset(0)
	b.ClockAhead()
	eventually(t, "the verdict", b.loop.AwaitsConfirmation)
	if got := b.get("/backend"); got != "ahead" {
		t.Errorf("its clock may be behind, but b shows %q", got)
	}
	if err := b.ConfirmClock(t.Context()); err != nil || aheadOf(n, b.AgentTime().UnixMilli()) > time.Minute {
		t.Errorf("agent time is %s ahead: %v", aheadOf(n, b.AgentTime().UnixMilli()), err)
	}
}
