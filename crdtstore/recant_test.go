package crdtstore

import (
	"errors"
	"slices"
	"testing"
	"time"

	"syncagent/internal/record"
)

// writeAhead has a write, add and delete with a clock that is two days ahead, and lets the others fetch that.
func writeAhead(t *testing.T, a *node, others ...*node) {
	a.put("/changed", "good")
	a.put("/deleted", "good")
	a.clock.setOffset(2 * day)
	a.put("/changed", "ahead")
	a.put("/added", "ahead")
	if _, err := a.Write(t.Context(), []Op{{Path: "/deleted", Delete: true}}); err != nil {
		t.Fatal(err)
	}
	for _, other := range others {
		other.pull(a)
	}
	a.clock.setOffset(0)
}

func resetAndRecant(t *testing.T, a *node, confirmed bool) (Recanted, error) {
	if _, err := a.ResetClock(t.Context()); err != nil {
		t.Fatal(err)
	}
	return a.RecantAhead(t.Context(), confirmed)
}

func wantNothingFromTheFuture(t *testing.T, changed string, nodes ...*node) {
	t.Helper()
	for i, nd := range nodes {
		nd.put("/turn", "v")
		nd.settle()
		if got := []string{nd.get("/changed"), nd.get("/added"), nd.get("/deleted")}; !slices.Equal(got, []string{changed, "-", "good"}) {
			t.Errorf("host %d shows %q", i, got)
		}
	}
}

func TestG4_RecantedWritesNeverComeDue(t *testing.T) {
	t.Parallel()
	n, a, b, off := three(t, 1)
	writeAhead(t, a, b, off)
	off.caughtUpNow()
	off.stop()
	r, err := resetAndRecant(t, a, false)
	if err != nil || !slices.Equal(r.Paths, []string{"/added", "/changed", "/deleted"}) {
		t.Fatalf("%q, %v", r.Paths, err)
	}
	b.pull(a)
	b.compact()
	b.put("/changed", "newer")
	if again, err := resetAndRecant(t, a, false); err != nil || len(again.Paths) > 0 {
		t.Errorf("a second time: %q, %v", again.Paths, err)
	}
	n.clock.advance(3 * day)
	off = n.start("c", off.disk)
	meet(a, b, off)
	off.compact()
	wantNothingFromTheFuture(t, "newer", a, b, off)
}

// A host that has shown the write among other hosts treats it as an orphan, but then keeps the versions below it.
func TestRecantedWriteThatWasShownGoesAfterAWeek(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	writeAhead(t, a, b)
	if _, err := resetAndRecant(t, a, false); err != nil {
		t.Fatal(err)
	}
	n.clock.advance(3 * day)
	b.caughtUpNow()
	b.pull(a)
	n.compactAfter(time.Hour, b)
	if got := b.get("/changed"); got != "ahead" {
		t.Errorf("b shows %q at once", got)
	}
	n.compactAfter(8*day, b)
	meet(a, b)
	if changed, added := b.get("/changed"), b.get("/added"); changed != "good" || added != "-" {
		t.Errorf("after a week b shows %q and %q", changed, added)
	}
}

func TestG6_BackdatedMarkRecantsNothingThatWasShown(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/cert", "valid")
	b.pull(a)
	b.caughtUpNow()
	own, _ := a.loop.Own()
	past := record.HLCFromMilli(n.clock.wall - (365 * day).Milliseconds())
	b.takeBlock(a.self, record.Parcel{Block: n.signedBy("a", 7, past, record.Mark{Incarnation: own.Incarnation, Seq: 1}.Slot(n.id))})
	n.compactAfter(day, b)
	if got := b.get("/cert"); got != "valid" {
		t.Errorf("b shows %s", got)
	}
}

func TestClockThatIsBehindRecantsNothing(t *testing.T) {
	t.Parallel()
	for name, behind := range map[string]time.Duration{"the store is newer": 30 * day, "others have written later": time.Hour} {
		n, a, b, _ := three(t, 1)
		n.clock.advance(day)
		a.put("/x", "good")
		if behind == time.Hour {
			b.put("/y", "good")
			a.pull(b)
		}
		a.clock.setOffset(-behind)
		if _, err := resetAndRecant(t, a, false); !errors.Is(err, ErrClock) {
			t.Errorf("%s: %v", name, err)
		}
		a.clock.setOffset(0)
		eventually(t, name, func() bool { return a.get("/x") == "good" })
	}
}
