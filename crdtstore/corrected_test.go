package crdtstore

import (
	"testing"
	"time"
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
		a.write(Op{Path: "/backend", Value: []byte("up"), Expires: a.AgentTime().Add(time.Minute), Registration: true})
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
