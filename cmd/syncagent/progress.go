package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/pause"
)

const progressEvery = 200 * time.Millisecond

// progress shows on a terminal how far a long command is, until end is called. A nil progress does nothing.
type progress struct {
	w           io.Writer
	doing, unit string       // such as "restoring" and "paths"
	done, total atomic.Int64 // a total of 0 is unknown
	stop        func()       // returns when nothing is printed any more
}

// newProgress returns nil with --quiet, and if stderr is no terminal.
func (c *cli) newProgress(doing, unit string) *progress {
	if c.quiet || !isTerminal(c.stderr) {
		return nil
	}
	return startProgress(c.stderr, doing, unit)
}

// busy is newProgress for a request in which nothing can be counted.
func (c *cli) busy(doing string) (end func()) { return c.newProgress(doing, "").end }

// agentProgress is newProgress for a request that the agent counts: the comparison with a peer or, without one, a compaction.
func (c *cli) agentProgress(ctx context.Context, doing, peerID string) (end func()) {
	bar := c.newProgress(doing, "")
	if bar == nil {
		return bar.end
	}
	agent := c.agent()
	ctx, cancel := context.WithCancel(ctx)
	var polls sync.WaitGroup
	polls.Go(func() {
		bar.follow(ctx, func() (*apiv1.ProgressResponse, error) {
			return ask(ctx, c, agent.Work.Progress, &apiv1.ProgressRequest{PeerId: peerID})
		})
	})
	return func() {
		cancel()
		polls.Wait()
	}
}

// follow shows what poll returns until ctx ends, and then ends p. Each step gets a progress of its own, for its rate. Without an answer
// the line stays as it is: an older agent does not count, and the request itself reports other errors.
func (p *progress) follow(ctx context.Context, poll func() (*apiv1.ProgressResponse, error)) {
	for pause.For(ctx, progressEvery/2) {
		r, err := poll()
		if err != nil || r.GetDoing() == "" {
			continue
		}
		if r.GetDoing() != p.doing || r.GetUnit() != p.unit || r.GetDone() < p.done.Load() {
			p.end()
			p = startProgress(p.w, r.GetDoing(), r.GetUnit())
		}
		p.at(int(r.GetDone()), int(r.GetTotal()))
	}
	p.end()
}

// startProgress prints by the clock, so that the line also changes while the agent looks for the next thing to count.
func startProgress(w io.Writer, doing, unit string) *progress {
	ctx, cancel := context.WithCancel(context.Background())
	var ticks sync.WaitGroup
	p := &progress{w: w, doing: doing, unit: unit}
	p.stop = sync.OnceFunc(func() {
		cancel()
		ticks.Wait()
		p.clear()
	})
	start := time.Now()
	ticks.Go(func() {
		for pause.For(ctx, progressEvery) {
			p.print(time.Since(start))
		}
	})
	return p
}

// print shows the count. Until there is one, it shows the time, from the second second on.
func (p *progress) print(took time.Duration) {
	done := int(p.done.Load())
	switch {
	case done > 0:
		fmt.Fprintf(p.w, "\r\033[K%s: %s", p.doing, progressText(p.unit, done, int(p.total.Load()), took))
	case took >= time.Second:
		fmt.Fprintf(p.w, "\r\033[K%s, %s", p.doing, took.Truncate(time.Second))
	}
}

// step counts one more.
func (p *progress) step() {
	if p != nil {
		p.done.Add(1)
	}
}

// at sets how many are done and how many there are.
func (p *progress) at(done, total int) {
	if p != nil {
		p.done.Store(int64(done))
		p.total.Store(int64(total))
	}
}

// clear removes the line before something else is printed.
func (p *progress) clear() {
	if p != nil {
		fmt.Fprint(p.w, "\r\033[K")
	}
}

// end removes the line for good. It may be called more than once.
func (p *progress) end() {
	if p != nil {
		p.stop()
	}
}

func progressText(what string, done, total int, took time.Duration) string {
	rate := float64(done) / max(took.Seconds(), 0.001)
	if total < done {
		return fmt.Sprintf("%d %s, %.0f/s", done, what, rate)
	}
	left := time.Duration(float64(total-done) / max(rate, 0.001) * float64(time.Second))
	return fmt.Sprintf("%d of %d %s, %.0f/s, %s left", done, total, what, rate, left.Round(time.Second))
}
