package mirror

import (
	"os"
	"testing"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/trigger"
)

func giveTurn(m *Mirror)       { decideWaiting(m, Turn{Take: true}) }
func confirmWaiting(m *Mirror) { m.ConfirmChange(m.Snapshot().Waiting()) }

// verdictOn lets a write through, and returns the verdict on a path when the tests have ended.
func verdictOn(t *testing.T, b *bench, m *Mirror, letThrough func(*Mirror), path, value string) (v progress.Verdict) {
	t.Helper()
	before, _ := m.Progress(path)
	b.src.write(put(path, value))
	eventually(t, "a verdict on "+value, func() bool {
		letThrough(m)
		p, _ := m.Progress(path)
		v = p.Verdict
		return p.Version != before.Version && v.Result != progress.ResultOpen
	})
	return v
}

func TestG14_VerdictNamesTheTestsThatRan(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Waves, b.opt.Hold = []string{"1", "all"}, 20*time.Millisecond
	b.opt.Check, b.opt.CheckInPlace, b.opt.Trial, b.opt.Probe = shell("true"), true, shell("true"), shell("true")
	b.src.write(put("/p/a", "1"))
	m := b.run()
	eventually(t, "filled", func() bool { return m.Status().State == StateOK })
	all := progress.Evidence{Tests: progress.TestCheck | progress.TestCommand | progress.TestProbe, InTurn: true}
	for _, c := range []struct {
		name, value string
		letThrough  func(*Mirror)
		want        progress.Evidence
	}{
		{"a change", "2", giveTurn, all},
		{"the same value", "2", giveTurn, all},
		{"a confirmed change", "3", confirmWaiting, progress.Evidence{}},
		{"the same value after that", "3", giveTurn, progress.Evidence{InTurn: true}},
	} {
		if v := verdictOn(t, b, m, c.letThrough, "/p/a", c.value); v.Result != progress.ResultPassed || v.Evidence != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, v, c.want)
		}
	}
}

func TestG14_VerdictFollowsATriggerThatIsRepeated(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	works := b.dir + ".works"
	b.opt.Waves = []string{"1", "all"}
	b.opt.Triggers = trigger.New(trigger.Options{
		Specs:       []trigger.Spec{{Name: "t", Path: "/p/site", Command: "test -e '" + works + "'", Timeout: time.Minute}},
		DebounceMin: time.Millisecond, RetryMin: 20 * time.Millisecond, RetryMax: 20 * time.Millisecond,
	})
	m := b.run()
	eventually(t, "filled", func() bool { return m.Status().State == StateOK })
	if v := verdictOn(t, b, m, giveTurn, "/p/site", "1"); v.Result != progress.ResultRefused {
		t.Errorf("the trigger has failed: %+v", v)
	}
	if v := verdictOn(t, b, m, giveTurn, "/p/other", "1"); v.Result != progress.ResultPassed || v.Tests != 0 {
		t.Errorf("no trigger covers the file: %+v", v)
	}
	eventually(t, "the refusal counts for the mirror as a whole", func() bool { // the attempt ends just after the verdict on its file
		now := m.Snapshot()
		last, unsettled := now.Last, now.Unsettled
		return last.Result == progress.ResultRefused && len(unsettled) == 1
	})
	if err := os.WriteFile(works, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the retry passes", func() bool {
		p, _ := m.Progress("/p/site")
		return p.Verdict.Result == progress.ResultPassed && p.Verdict.Tests == progress.TestCommand
	})
}
