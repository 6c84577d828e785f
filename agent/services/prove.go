//go:build linux && !client

package services

import (
	"context"
	"fmt"
	"strings"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

const (
	poll     = 100 * time.Millisecond
	maxStart = 10 * time.Minute // until the changed services must have their verdicts, besides timeToComeUp
)

// Tests change these.
var (
	// Grace is how long a refusal may last: the check of one service may need the files of another one.
	Grace     = 10 * time.Second
	readTrial = mirror.StateDir.Trial
)

// failure says why a service does not work. Other hosts may see brief. Detail may name paths and repeat output.
type failure struct{ brief, detail string }

func (f *failure) Error() string { return strings.TrimSpace(f.brief + "\n" + f.detail) }

// hidden returns a failure whose cause stays on this host.
func hidden(brief string, cause error) *failure { return &failure{brief, cause.Error()} }

// timeToComeUp returns how long the probes of some services wait for their applications. Its limit leaves the follower time for an undo.
func timeToComeUp(all []Definition) (longest time.Duration) {
	for i := range all {
		if len(all[i].AsMirror().Probe) > 0 {
			longest = max(longest, all[i].timeout())
		}
	}
	return min(longest, maxStart)
}

// prove returns nil when all services have recorded a pass, and else the refusal of one of them. The refusal of an excused one does not count.
func prove(ctx context.Context, all []Definition, excused func(*Definition) bool) error {
	ctx, cancel := context.WithTimeout(ctx, maxStart+timeToComeUp(all))
	defer cancel()
	refusedSince := make([]time.Time, len(all))
	for {
		var open *Definition
		for i := range all {
			if all[i].AsMirror().Paused { // it has its trial when it continues
				continue
			}
			t, err := readTrial(stateOf(all[i].To))
			if err != nil {
				return culpritError{error: hidden(fmt.Sprintf("the verdict on %s cannot be read", &all[i]), err), culprit: &all[i]}
			}
			refused := t.Verdict.Result == progress.ResultRefused
			if refused && excused(&all[i]) {
				continue
			}
			if !refused {
				refusedSince[i] = time.Time{}
			}
			if refused && refusedSince[i].IsZero() {
				refusedSince[i] = time.Now()
			}
			if refused && (t.Final || time.Since(refusedSince[i]) >= Grace) {
				return culpritError{&failure{fmt.Sprintf("%s: %s", &all[i], t.Verdict.Why), t.Detail}, &all[i], t.Detail, t.Final}
			}
			if t.Verdict.Result != progress.ResultPassed {
				open = &all[i]
			}
		}
		if open == nil {
			return nil
		}
		if !pause.For(ctx, poll) {
			return culpritError{error: &failure{brief: fmt.Sprintf("%s has reached no verdict: `journalctl -u %s` there says why", open, open.Unit())}, culprit: open}
		}
	}
}
