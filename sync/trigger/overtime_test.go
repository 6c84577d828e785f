package trigger

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/sys/pause"
)

// needs stands for a command that takes so long.
func needs(d time.Duration) func(context.Context, Command, []byte, []string) Result {
	return func(ctx context.Context, c Command, _ []byte, _ []string) Result {
		start := time.Now()
		pause.For(ctx, min(d, c.Timeout))
		r := Result{Err: ctx.Err(), Took: time.Since(start)}
		if r.Took >= c.Timeout {
			r.Err = ErrTimedOut
		}
		return r
	}
}

var restart = Command{Args: []string{"restart"}, Timeout: 30 * time.Second}

func TestTimeDoublesUntilARunSucceeds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		setting, needs time.Duration
		want           string
	}{
		{30 * time.Second, 70 * time.Second, "[30s 1m0s 1m10s 30s]"},
		{3 * time.Minute, forever, "[3m0s 6m0s 10m0s 10m0s]"},
		{time.Hour, forever, "[1h0m0s 1h0m0s 1h0m0s 1h0m0s]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := New(Options{})
			var took []time.Duration
			for range 4 {
				res := r.Try(t.Context(), Command{Args: restart.Args, Timeout: c.setting}, needs(c.needs), changes("/p/a"))
				took = append(took, res.Took)
				if res.Err != nil && !strings.Contains(res.Err.Error(), "`timeout`") {
					t.Errorf("the error does not name the setting: %v", res.Err)
				}
			}
			if fmt.Sprint(took) != c.want {
				t.Errorf("the runs took %v, want %s", took, c.want)
			}
		})
	}
}

func TestChangeEndsTheOvertimeOfATrigger(t *testing.T) {
	t.Parallel()
	for changeAt, want := range map[int]int{5: 30, 45: 45, 100: 60} { // in seconds of the second run
		synctest.Test(t, func(t *testing.T) {
			r := New(Options{Specs: []Spec{{Name: "t", Path: "/p", Args: restart.Args, Timeout: restart.Timeout}}})
			r.triggers[0].run = func(ctx context.Context, limit time.Duration, _ []byte, _ []string) Result {
				return needs(forever)(ctx, Command{Timeout: limit}, nil, nil)
			}
			r.Notify(1, changes("/p/a"))
			_ = r.RunPending(t.Context(), nil)
			defer time.AfterFunc(time.Duration(changeAt)*time.Second, func() { r.Notify(2, changes("/p/b")) }).Stop()
			err := r.RunPending(t.Context(), nil)
			if took := r.Status()[0].LastTook.Truncate(time.Second); took != time.Duration(want)*time.Second || !errors.Is(err, ErrTimedOut) {
				t.Errorf("with a change after %d s, the run took %s: %v", changeAt, took, err)
			}
		})
	}
}

func TestOnlyChangesOfAnotherMirrorEndTheOvertime(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		newChange, backlog bool
		want               time.Duration
	}{
		"a retry":                  {want: time.Minute},
		"a change":                 {newChange: true, want: restart.Timeout},
		"an expiry behind a retry": {backlog: true, want: restart.Timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			round := NewRound()
			slow, other := New(Options{Round: round}), New(Options{Round: round})
			slow.Try(t.Context(), restart, needs(forever), changes("/p/a"))
			defer other.Block(Blocked{NewChange: c.newChange, Backlog: func() bool { return c.backlog }})()
			ended := make(chan Result)
			time.AfterFunc(time.Second, func() { ended <- other.Try(t.Context(), restart, needs(0), changes("/q/a")) })
			if r := slow.Try(t.Context(), restart, needs(forever), changes("/p/a")); r.Took != c.want {
				t.Errorf("while %s waited, the run took %s, want %s", name, r.Took, c.want)
			}
			<-ended
		})
	}
}
