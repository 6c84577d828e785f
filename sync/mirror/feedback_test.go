package mirror

import (
	"strings"
	"testing"
	"time"

	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/trigger"
)

// Two hosts run a command after each change that writes another content each time, as postmap does.
func TestCommandsOfTwoHostsComeToRest(t *testing.T) {
	t.Parallel()
	first, second := pushBench(t, ModeBoth), newBench(t)
	second.src, second.opt.Mode = first.src, ModeBoth
	var mirrors []*Mirror
	for _, b := range []*bench{first, second} {
		b.opt.Triggers = trigger.New(trigger.Options{
			Specs: []trigger.Spec{{
				Name: "map", Path: "/p", Command: "cd '" + b.dir + "' && { date +%N; echo $$; cat table; } >table.db", Timeout: time.Minute,
			}},
			Prefix: "/p", Dir: b.dir, DebounceMin: time.Millisecond,
		})
		m := b.run()
		mirrors = append(mirrors, m)
		eventually(t, "start", func() bool { return m.Status().State == StateOK })
	}
	first.write("table", "x")
	eventually(t, "one of them names the file and waits", func() bool {
		for _, m := range mirrors {
			if s := m.Status(); s.State == StateIncomplete && strings.Contains(s.LastError, "/p/table.db: commands on several hosts") {
				return true
			}
		}
		return false
	})
	first.src.mu.Lock()
	defer first.src.mu.Unlock()
	if n := len(first.src.history["/p/table.db"]); n > 2*freeRounds {
		t.Errorf("%d versions until then", n)
	}
}

func TestEchoesWaitLongerEachTime(t *testing.T) {
	t.Parallel()
	m := pushBench(t, ModeBoth).mirror()
	now := time.Now()
	m.commands.ranAt, m.commands.ranFor = now, 100*time.Hour // all that follows is the work of a command
	var waits []time.Duration
	for n := range 6 {
		i := plan.Item{Path: "x", HasBase: n > 0, OnDisk: plan.OnDisk{Kind: plan.Regular, ModTime: now}}
		i.Base.Version.Index = uint16(n + 1)
		held := m.feedback.count(i, now)
		if again := m.feedback.count(i, now); again != held {
			t.Errorf("round %d: a second look changes the answer", n)
		}
		wait := max(m.feedback.files["x"].until.Sub(now), 0)
		waits = append(waits, wait)
		now = now.Add(wait + time.Second)
	}
	for n, want := range []time.Duration{0, 0, firstRound, 4 * firstRound, 16 * firstRound, 64 * firstRound} {
		if waits[n] != want {
			t.Errorf("waits %v, want %v in round %d", waits, want, n)
		}
	}
	if m.feedback.count(plan.Item{Path: "x", HasBase: true, OnDisk: plan.OnDisk{Kind: plan.Regular, ModTime: now.Add(200 * time.Hour)}}, now.Add(200*time.Hour)) {
		t.Error("an edit by somebody else waits")
	}
}
