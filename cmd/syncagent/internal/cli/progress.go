package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/sys/pause"
	"syncagent/internal/text/printable"
)

const progressEvery = 200 * time.Millisecond

// Progress is a line on the terminal that shows how far a long command is, until End is called. A nil Progress does nothing.
type Progress struct {
	w           io.Writer
	doing, unit string                 // such as "restoring" and "paths"
	done, total atomic.Int64           // a total of 0 is unknown
	text        atomic.Pointer[string] // replaces the count; nil: none was set
	stop        func()                 // returns when nothing is printed any more
}

// StderrIsTerminal reports whether a person reads standard error. Otherwise a script may.
func (env *Env) StderrIsTerminal() bool { return isTerminal(env.RawStderr) }

// NewProgress starts a progress line. It returns nil with --quiet, or if standard error is not a terminal.
func (env *Env) NewProgress(doing, unit string) *Progress {
	if env.Quiet || !env.StderrIsTerminal() {
		return nil
	}
	return startProgress(env.RawStderr, doing, unit)
}

// Busy is NewProgress for a request in which nothing can be counted.
func (env *Env) Busy(doing string) (end func()) { return env.NewProgress(doing, "").End }

// AgentProgress is NewProgress for a request that the agent counts: the comparison with a peer or, without one, a compaction.
func (env *Env) AgentProgress(ctx context.Context, doing, peerID string) (end func()) {
	bar := env.NewProgress(doing, "")
	if bar == nil {
		return bar.End
	}
	agent := env.Agent()
	ctx, cancel := context.WithCancel(ctx)
	var polls sync.WaitGroup
	polls.Go(func() {
		bar.follow(ctx, func() (*apiv1.ProgressResponse, error) {
			return Ask(ctx, env, agent.Work.Progress, &apiv1.ProgressRequest{PeerId: peerID})
		})
	})
	return func() {
		cancel()
		polls.Wait()
	}
}

// follow shows what poll returns until ctx ends, and then ends p. Each step gets a progress of its own, for its rate. Without an answer
// the line stays as it is: the request itself reports errors.
func (p *Progress) follow(ctx context.Context, poll func() (*apiv1.ProgressResponse, error)) {
	for pause.For(ctx, progressEvery/2) {
		r, err := poll()
		if err != nil || r.GetDoing() == "" {
			continue
		}
		if r.GetDoing() != p.doing || r.GetUnit() != p.unit || r.GetDone() < p.done.Load() {
			p.End()
			p = startProgress(p.w, r.GetDoing(), r.GetUnit())
		}
		p.Set(int(r.GetDone()), int(r.GetTotal()))
	}
	p.End()
}

// startProgress prints by the clock, so that the line also changes while the agent looks for the next thing to count.
func startProgress(w io.Writer, doing, unit string) *Progress {
	ctx, cancel := context.WithCancel(context.Background())
	var ticks sync.WaitGroup
	p := &Progress{w: w, doing: doing, unit: unit}
	p.stop = sync.OnceFunc(func() {
		cancel()
		ticks.Wait()
		p.Clear()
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
func (p *Progress) print(took time.Duration) {
	done, text := int(p.done.Load()), p.text.Load()
	switch {
	case text != nil:
		fmt.Fprintf(p.w, "\r\033[K%s", p.fit(fmt.Sprintf("%s, %s: %s", p.doing, took.Truncate(time.Second), *text)))
	case done > 0:
		fmt.Fprintf(p.w, "\r\033[K%s: %s", p.doing, progressText(p.unit, done, int(p.total.Load()), took))
	case took >= time.Second:
		fmt.Fprintf(p.w, "\r\033[K%s, %s", p.doing, took.Truncate(time.Second))
	}
}

// fit cuts a line to the width of the terminal: the rest of a longer one could not be erased.
func (p *Progress) fit(line string) string {
	if _, isFile := p.w.(*os.File); !isFile {
		return line
	}
	const more = "..."
	columns := cmp.Or(widthOf(p.w), 80)
	room := max(columns-len("^C")-1, len(more)) // an interruption is echoed behind the line
	letters := []rune(line)
	if len(letters) <= room {
		return line
	}
	return string(letters[:room-len(more)]) + more
}

// SetText shows a text in place of the count, for work that has no steady rate.
func (p *Progress) SetText(text string) {
	if p != nil {
		line := printable.Text(strings.Join(strings.Fields(text), " "))
		p.text.Store(&line)
	}
}

// Step counts one more unit as done.
func (p *Progress) Step() {
	if p != nil {
		p.done.Add(1)
	}
}

// Set replaces the count and the total. A total of 0 is unknown.
func (p *Progress) Set(done, total int) {
	if p != nil {
		p.done.Store(int64(done))
		p.total.Store(int64(total))
	}
}

// Clear removes the line before something else is printed.
func (p *Progress) Clear() {
	if p != nil {
		fmt.Fprint(p.w, "\r\033[K")
	}
}

// End stops and removes the line. It may be called more than once.
func (p *Progress) End() {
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
