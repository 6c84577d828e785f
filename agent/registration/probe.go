package registration

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/sync/spec"
	"syncagent/sync/trigger"
)

// retryInterval is how soon a probe runs again if its value was not renewed.
const retryInterval = 2 * time.Second

// Probe runs the probe of an entry once. Without one it passes. The output may hold secrets, and the error does not.
func Probe(ctx context.Context, e *spec.Registration) (output []byte, err error) {
	if len(e.Probe) == 0 {
		return nil, nil
	}
	args, err := withAddress(e.Network, e.Probe...)
	if err != nil {
		return nil, err
	}
	timeout := cmp.Or(time.Duration(e.Timeout), min(e.Interval(), spec.DefaultTimeout))
	result := trigger.Command{Args: args, Timeout: timeout}.Run(ctx, nil)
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
	for logged := ""; ; {
		failure := ""
		output, err := Probe(ctx, e)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			failure = err.Error()
		}
		if failure != "" && failure != logged {
			p.Log.Warn("a registration is not renewed", "registration", e.Title(), "error", failure, "output", string(output))
		}
		logged = failure
		rest := min(retryInterval, e.Interval())
		if p.Beat(ctx, e.Title(), failure) {
			rest = e.Interval()
		}
		if !p.rest(ctx, e.Title(), rest) {
			return
		}
	}
}

// rest returns after d, or as soon as the entry is resumed. It returns false if ctx ends.
func (p *Probers) rest(ctx context.Context, name string, d time.Duration) bool {
	for end := time.Now().Add(d); ctx.Err() == nil && time.Now().Before(end); {
		if p.AwaitResume(ctx, name, time.Until(end)) {
			break
		}
		pause.For(ctx, min(retryInterval, time.Until(end))) // if time is left, the agent is down
	}
	return ctx.Err() == nil
}

// Has reports whether a list has an entry with the same settings.
func Has(entries []spec.Registration, e *spec.Registration) bool {
	return slices.ContainsFunc(entries, func(other spec.Registration) bool { return same(&other, e) })
}

func same(a, b *spec.Registration) bool { return a.Path == b.Path && len(spec.Diff(a, b)) == 0 }
