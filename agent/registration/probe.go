package registration

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/sync/spec"
	"syncagent/sync/trigger"
)

const (
	retryInterval   = 2 * time.Second // how soon a probe runs again if its value was not renewed
	confirmInterval = time.Second     // the same, if it has passed, but not often enough
	maxDoubt        = 5               // passes in a row that outweigh any number of failures
)

// health weighs the results of a probe. Each failure takes one pass to outweigh it. So a single failure costs a host nothing, while the
// retries of a probe that mostly fails do not keep it listed. The failures before the first pass are those of an application that starts,
// and count as one.
type health struct {
	passed  bool   // at least once
	doubt   int    // failures that no pass has outweighed
	failure string // the last one; empty if there is no doubt
}

func (h health) after(err error) health {
	switch {
	case err != nil && !h.passed:
		return health{doubt: 1, failure: err.Error()}
	case err != nil:
		return health{passed: true, doubt: min(h.doubt+1, maxDoubt), failure: err.Error()}
	case h.doubt > 1:
		return health{passed: true, doubt: h.doubt - 1, failure: h.failure}
	}
	return health{passed: true}
}

// Probe runs the probe of an entry once. Without one it passes. The output may hold secrets, and the error does not.
func Probe(ctx context.Context, e *spec.Registration) (output []byte, err error) {
	if len(e.Probe) == 0 {
		return nil, nil
	}
	address, err := addressFor(e.Network, e.Probe...)
	if err != nil {
		return nil, err
	}
	var args []string
	for _, arg := range e.Probe {
		args = append(args, fillAddress(arg, address))
	}
	result := trigger.Command{Args: args, Timeout: e.ProbeTimeout()}.Run(ctx, nil)
	if result.Err != nil {
		return result.Output, fmt.Errorf("its probe fails: %w", result.Err)
	}
	return nil, nil
}

// Probers run the probes of heartbeats. Only one goroutine may use them at a time.
type Probers struct {
	// Beat is Registry.Beat, or a call of it.
	Beat func(ctx context.Context, name, failure string) (renewed bool)
	// AwaitResume is Registry.AwaitResume, or a call of it. It returns false early if that call fails.
	AwaitResume func(ctx context.Context, name string, limit time.Duration) (resumed bool)
	Log         *slog.Logger

	running []prober
}

type prober struct {
	entry spec.Registration
	stop  func() // returns when its probe has ended
}

// Set makes these the entries that are probed until ctx ends. An unchanged one keeps its rhythm.
func (p *Probers) Set(ctx context.Context, entries []spec.Registration) {
	var next []prober
	for _, old := range p.running {
		if Has(entries, &old.entry) {
			next = append(next, old)
		} else {
			old.stop()
		}
	}
	for _, e := range entries {
		runs := slices.ContainsFunc(next, func(old prober) bool { return same(&old.entry, &e) })
		if runs || e.TTL == 0 {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			p.run(ctx, &e)
		}()
		next = append(next, prober{e, func() { cancel(); <-ended }})
	}
	p.running = next
}

// Stop ends all probes, and waits for that.
func (p *Probers) Stop() { p.Set(context.Background(), nil) }

func (p *Probers) run(ctx context.Context, e *spec.Registration) {
	var h health
	for logged := ""; ctx.Err() == nil; logged = h.failure {
		output, err := Probe(ctx, e)
		if ctx.Err() != nil {
			return
		}
		if e.ProbeSelectsRole {
			h = health{} // each failure deletes the value, and a new primary must not wait
		}
		h = h.after(err)
		if h.failure != "" && h.failure != logged {
			p.logFailure(ctx, e, h.failure, output)
		}
		rest := retryInterval
		switch {
		case p.Beat(ctx, e.Title(), h.failure):
			rest = e.Interval()
		case err == nil && h.doubt > 0:
			rest = confirmInterval
		}
		if p.rest(ctx, e.Title(), min(rest, e.Interval())) {
			h = health{} // earlier failures were those of a drained host, or of another address
		}
	}
}

func (p *Probers) logFailure(ctx context.Context, e *spec.Registration, failure string, output []byte) {
	level, message := slog.LevelWarn, "a registration is not renewed"
	if e.ProbeSelectsRole {
		level, message = slog.LevelInfo, "this host does not have the role of a registration"
	}
	p.Log.Log(ctx, level, message, "registration", e.Title(), "error", failure, "output", string(output))
}

// rest returns false after d or when ctx ends, and true as soon as the probe is due early.
func (p *Probers) rest(ctx context.Context, name string, d time.Duration) (early bool) {
	for end := time.Now().Add(d); ctx.Err() == nil && time.Now().Before(end); {
		if p.AwaitResume(ctx, name, time.Until(end)) {
			return true
		}
		pause.For(ctx, min(retryInterval, time.Until(end))) // if time is left, the agent is down
	}
	return false
}

// Has reports whether a list has an entry with the same settings.
func Has(entries []spec.Registration, e *spec.Registration) bool {
	return slices.ContainsFunc(entries, func(other spec.Registration) bool { return same(&other, e) })
}

func same(a, b *spec.Registration) bool { return a.Path == b.Path && len(spec.Diff(a, b)) == 0 }
