package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"syncagent/sync/pause"
)

const progressEvery = 200 * time.Millisecond

// progress shows the progress of a long command on a terminal. A nil progress does nothing.
type progress struct {
	w           io.Writer
	what        string // the noun for what is counted
	total       int    // 0: unknown
	start, last time.Time
	done        int
}

// newProgress returns nil with --quiet, and if stderr is no terminal; then it does not call total. A nil total is unknown.
func (c *cli) newProgress(what string, total func() int) *progress {
	if c.quiet || !isTerminal(c.stderr) {
		return nil
	}
	n := 0
	if total != nil {
		n = total()
	}
	now := time.Now()
	return &progress{w: c.stderr, what: what, total: n, start: now, last: now}
}

// step counts one more.
func (p *progress) step() {
	if p != nil {
		p.at(p.done+1, p.total)
	}
}

// at sets how many are done and how many there are.
func (p *progress) at(done, total int) {
	if p == nil {
		return
	}
	p.done, p.total = done, total
	if now := time.Now(); now.Sub(p.last) >= progressEvery {
		p.last = now
		fmt.Fprintf(p.w, "\r\033[K%s", progressText(p.what, p.done, p.total, now.Sub(p.start)))
	}
}

// clear removes the line before something else is printed.
func (p *progress) clear() {
	if p != nil {
		fmt.Fprint(p.w, "\r\033[K")
	}
}

// busy shows on a terminal, from the second second on, that a request of unknown length still runs. Done ends that.
func (c *cli) busy(what string) (done func()) {
	p := c.newProgress(what, nil)
	if p == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var ticks sync.WaitGroup
	ticks.Go(func() {
		for pause.For(ctx, time.Second) {
			fmt.Fprintf(p.w, "\r\033[K%s, %s", p.what, time.Since(p.start).Round(time.Second))
		}
		p.clear()
	})
	return func() {
		cancel()
		ticks.Wait()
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
