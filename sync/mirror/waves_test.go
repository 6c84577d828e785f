package mirror

import (
	"os"
	"strings"
	"testing"
	"time"

	"syncagent/internal/holdup"
)

// text returns what is in a file; empty: there is none.
func (b *bench) text(rel string) string {
	content, _ := os.ReadFile(b.path(rel))
	return string(content)
}

// A change waits with all its paths, and what goes live then is the newest state. Its removals wait, too.
func TestChangeWaitsForItsTurn(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap, b.opt.Waves = swap, []string{"1", "all"}
		b.src.write(put("/p/a", "1"), put("/p/b", "1"))
		m := b.run()
		eventually(t, "the first fill waits for nobody", func() bool { return b.text("a")+b.text("b") == "11" })
		b.src.write(put("/p/a", "2"), del("/p/b"), put("/p/c", "2"))
		eventually(t, "the change waits", func() bool { return len(m.Snapshot().Waiting()) == 3 })
		b.src.write(put("/p/a", "3"))
		eventually(t, "the status says for whom", func() bool {
			decideWaiting(m, Turn{Why: holdup.Reason{Kind: holdup.WaitTrying, Host: "web1"}})
			s := m.Status()
			return s.State == StateSyncing && len(s.Notes) == 1 && strings.HasSuffix(s.Notes[0], "web1 is testing the change")
		})
		if got := b.text("a") + b.text("b") + b.text("c"); got != "11" {
			t.Errorf("%s: the files are %q before the turn", swap, got)
		}
		eventually(t, "the newest state is there", func() bool {
			decideWaiting(m, Turn{Take: true})
			return b.text("a")+b.text("b")+b.text("c") == "32" && m.Status().State == StateOK && len(m.Snapshot().Waiting()) == 0
		})
	}
}

func TestRepairWaitsForNobody(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Recheck = 100 * time.Millisecond
	b.opt.Waves = []string{"1", "all"}
	b.src.write(put("/p/a", "1"), put("/p/b", "1"))
	m := b.run()
	eventually(t, "filled", func() bool { return b.text("a")+b.text("b") == "11" })
	b.src.write(put("/p/b", "2"))
	eventually(t, "a change waits", func() bool { return len(m.Snapshot().Waiting()) == 1 })
	if err := os.WriteFile(b.path("a"), []byte("edited"), 0o644); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the edited file is repaired", func() bool { return b.text("a") == "1" })
	if b.text("b") != "1" {
		t.Error("the change went live with the repair")
	}
}

// A change that is held back raises the alarm of its state, and others who ask hear the reason. Somebody can take it at once.
func TestChangeIsHeldBackUntilSomebodyTakesIt(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Waves = []string{"1", "all"}
	b.src.write(put("/p/a", "1"))
	m := b.run()
	eventually(t, "filled", func() bool { return b.text("a") == "1" })
	b.src.write(put("/p/a", "2"))
	stop := holdup.Reason{Kind: holdup.WaitStopped, Host: "web1", Cause: "no"}
	eventually(t, "it is held back", func() bool {
		decideWaiting(m, Turn{Held: true, Why: stop})
		p, _ := m.Progress("/p/a")
		s := m.Status()
		return s.State == StateHeld && strings.HasSuffix(s.LastError, "held back: web1 stopped it: no") && s.Reason == stop.HeldBack() && p.Fault == s.Reason
	})
	decideWaiting(m, Turn{Take: true})
	eventually(t, "it is live", func() bool { return b.text("a") == "2" && m.Status().State == StateOK })
}

// decideWaiting answers a new snapshot with a turn for the change that waits in it.
func decideWaiting(m *Mirror, turn Turn) {
	m.Decide(Decision{Change: Ruling{About: m.Snapshot().Waiting(), Turn: turn}})
}
