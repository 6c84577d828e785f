package mirror

import (
	"errors"
	"os"
	"strings"
	"testing"

	"syncagent/internal/progress"
)

func TestRefillForcesNoNewerValue(t *testing.T) {
	t.Parallel()
	for name, newer := range map[string]op{"a new version": put("/p/crt", "bad"), "a new file": put("/p/more", "bad"), "a delete": del("/p/key")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGuardedBench(t, "check")
			g.src.keepsDeleted = true
			g.src.write(put("/p/crt", "2"), put("/p/key", "2"))
			g.restart()
			g.stop()
			must(t, os.RemoveAll(g.dir))
			g.src.write(newer)
			g.restart()
			g.expectShown("crt=2 key=2")
		})
	}
}

// purgedBench returns a mirror whose directory is gone, with the plugin that its file loads.
func purgedBench(t *testing.T) *bench {
	t.Helper()
	b := newBench(t)
	b.opt.Check = shell(`[ ! -e "$SYNCAGENT_DIR.broken" ] && { [ ! -e "$SYNCAGENT_DIR.purged" ] || ! grep -rs loads "$SYNCAGENT_STAGED"; }`)
	b.src.write(put("/p/a", "loads"), put("/p/b", "1"))
	b.mustOnce()
	must(t, os.WriteFile(b.dir+".purged", nil, 0o644), os.RemoveAll(b.dir))
	return b
}

func TestRefillIsForcedIfTheCheckFailsEitherWay(t *testing.T) {
	t.Parallel()
	b := purgedBench(t)
	must(t, os.WriteFile(b.dir+".broken", nil, 0o644))
	b.mustOnce()
	b.expectShown("a=loads b=1")
}

func TestStartingMirrorRefillsWhatIsNewlyLost(t *testing.T) {
	t.Parallel()
	b := purgedBench(t)
	if err := b.once(); !errors.Is(err, ErrIncomplete) {
		t.Fatal(err)
	}
	must(t, os.RemoveAll(b.dir))
	m := b.run()
	eventually(t, "the first pass", func() bool { return m.Status().State != StateStarting })
	b.expectShown("a=loads b=1")
}

func TestRefusedRefillOutlastsARestartUntilItIsConfirmed(t *testing.T) {
	t.Parallel()
	b := purgedBench(t)
	if err := b.once(); !errors.Is(err, ErrIncomplete) {
		t.Fatal(err)
	}
	must(t, os.WriteFile(b.dir+".broken", nil, 0o644))
	m := b.run()
	eventually(t, "the refusal", func() bool { return strings.Contains(m.Status().LastError, whyNoRefill) })
	b.expectShown("")
	m.Confirm(HoldEdits)
	eventually(t, "the refill", func() bool { return m.Status().State == StateOK })
	b.expectShown("a=loads b=1")
}

func TestRefusedRefillStopsOnlyWhatWasRefusedBefore(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Check = shell(`[ ! -e "$SYNCAGENT_DIR.purged" ] || ! grep -rs loads "$SYNCAGENT_STAGED"`)
	b.src.write(put("/p/a", "loads"), put("/p/b", "1"))
	b.mustOnce()
	must(t, os.WriteFile(b.dir+".purged", nil, 0o644))
	b.src.write(put("/p/b", "2"))
	m := b.run()
	eventually(t, "the change is refused", func() bool { return m.Status().State == StateIncomplete })
	must(t, os.Rename(b.dir, b.dir+".away"))
	tells := func(want progress.Result) func() bool {
		return func() bool {
			p, _ := m.Progress("/p/b")
			return p.Fault.String() == whyNoRefill && p.Next.Result == want
		}
	}
	eventually(t, "it stays refused", tells(progress.ResultRefused))
	b.src.write(put("/p/b", "3"))
	eventually(t, "other hosts may take the next one", tells(progress.ResultUnjudged))
	b.src.write(put("/p/a", "repaired"))
	eventually(t, "the repair", func() bool { return m.Status().State == StateOK })
	b.expectShown("a=repaired b=3")
}

func TestRepairTakesThePlaceOfARefusedRefill(t *testing.T) {
	t.Parallel()
	b := purgedBench(t)
	b.src.write(del("/p/a"))
	b.mustOnce()
	b.expectShown("b=1")
}
