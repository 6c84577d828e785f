package check

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/sync/trigger"
)

func TestProbeJudgesByTheWholeHold(t *testing.T) {
	errRun, errTrigger := errors.New("exit status 22"), errors.New("the trigger failed")
	always := func(int) bool { return true }
	for _, c := range []struct {
		name            string
		hold, timeout   int // all times in seconds; the default timeout is 30
		answers         func(at int) bool
		loads, overtake int  // 0: at once, and never
		backend         bool // a change waits that is no repair
		loadErr, want   error
		took            int
	}{
		{name: "all is well", hold: 10, answers: always, took: 10},
		{name: "old workers answer at first", hold: 10, answers: func(at int) bool { return at < 3 }, want: errRun, took: 30},
		{name: "a slow start", hold: 10, answers: func(at int) bool { return at >= 25 }, took: 35},
		{name: "a slow start after the old process has answered", hold: 10, answers: func(at int) bool { return at < 3 || at >= 25 }, took: 35},
		{name: "one failure after the timeout", hold: 10, answers: func(at int) bool { return at >= 25 && at != 31 }, want: errRun, took: 31},
		{name: "a backend waits for a slow start", hold: 10, backend: true, answers: func(at int) bool { return at >= 25 }, took: 35},
		{name: "and for a refusal", hold: 10, backend: true, answers: func(int) bool { return false }, want: errRun, took: 30},
		{name: "but not for a long timeout", hold: 10, timeout: 600, backend: true, answers: func(int) bool { return false }, want: ErrOvertaken, took: 60},
		{name: "a repair: old workers fail at first", hold: 10, answers: func(at int) bool { return at >= 3 }, took: 13},
		{name: "every fifth run fails", hold: 10, answers: func(at int) bool { return at%5 != 4 }, want: errRun, took: 34},
		{name: "a long hold does not keep a bad change", hold: 600, answers: func(int) bool { return false }, want: errRun, took: 30},
		{name: "it fails late", hold: 600, answers: func(at int) bool { return at < 599 }, want: errRun, took: 599},
		{name: "the reload is late", hold: 10, loads: 20, answers: func(at int) bool { return at < 20 }, want: errRun, took: 49},
		{name: "the reload fails", hold: 10, loadErr: errTrigger, answers: always, want: errTrigger, took: 10},
		{name: "a repair does not wait", hold: 10, overtake: 2, answers: func(int) bool { return false }, want: ErrOvertaken, took: 2},
		{name: "the next change waits for a short hold", hold: 10, overtake: 2, answers: always, took: 10},
		{name: "but not for a long one", hold: 600, overtake: 2, answers: always, want: ErrOvertaken, took: 15},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			now := func() int { return int(time.Since(began) / time.Second) }
			p := Probe{
				Hold:   time.Duration(c.hold) * time.Second,
				Loaded: func() (bool, []byte, error) { return now() >= c.loads, nil, c.loadErr },
				Overtaken: func() (waits, mayRepair bool) {
					waits = c.overtake > 0 && now() >= c.overtake
					return waits || c.backend, waits
				},
			}
			p.Command.Timeout = time.Duration(cmp.Or(c.timeout, 30)) * time.Second
			p.Runner = func(context.Context, trigger.Command, []byte, []string) trigger.Result {
				if c.answers(now()) {
					return trigger.Result{}
				}
				return trigger.Result{Err: errRun}
			}
			if r := p.Holds(t.Context()); !errors.Is(r.Err, c.want) || now() != c.took {
				t.Errorf("%s: %v after %d s, want %v after %d s", c.name, r.Err, now(), c.want, c.took)
			}
		})
	}
}
