package valuecmd

import (
	"cmp"
	"fmt"
	"io"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// travelTime is how long after the end of a second its last writes are expected from other hosts.
const travelTime = 100 * time.Millisecond

// pipedLines prints the lines of watch for scripts. These expect whole seconds, and a whole second selects the last version in it. So a
// line waits until its second is over, and has milliseconds only if its path has another version in that second.
type pipedLines struct {
	out io.Writer

	mu      sync.Mutex
	waiting []*pipedLine
	last    map[string]*pipedLine // of those that wait, by path
	timer   *time.Timer           // for the first of them; nil: none has waited yet
	err     error                 // the first one of out
}

type pipedLine struct {
	event *apiv1.Event
	when  string
	due   time.Time
}

func newPipedLines(out io.Writer) *pipedLines {
	return &pipedLines{out: out, last: map[string]*pipedLine{}}
}

// add prints the line of an event after all earlier ones, now or within about a second. It fails if a line could not be printed.
func (p *pipedLines) add(e *apiv1.Event) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	line := &pipedLine{event: e, when: eventTime(e, cli.TimeOf), due: now}
	path, hlc := e.GetEntry().GetPath(), e.GetEntry().GetHlc()
	if written, err := record.ParseHLC(hlc); err == nil {
		left := written.Time().Truncate(time.Second).Add(time.Second).Sub(now)
		line.due = now.Add(min(left, time.Second) + travelTime) // the author's clock may be ahead
		if before := p.last[path]; before != nil && eventTime(before.event, cli.TimeOf) == line.when {
			before.when, line.when = eventTime(before.event, cli.ExactTimeOf), cli.ExactTimeOf(hlc)
		}
		p.last[path] = line
	}
	p.waiting = append(p.waiting, line)
	p.printDue(now)
	return p.err
}

// printDue prints the lines whose time has come, and sets the timer for the next one. The caller holds the lock.
func (p *pipedLines) printDue(now time.Time) {
	for len(p.waiting) > 0 && !p.waiting[0].due.After(now) {
		line := p.waiting[0]
		p.waiting = p.waiting[1:]
		if path := line.event.GetEntry().GetPath(); p.last[path] == line {
			delete(p.last, path)
		}
		_, err := fmt.Fprintln(p.out, line.when, eventText(line.event))
		p.err = cmp.Or(p.err, err)
	}
	if p.timer != nil {
		p.timer.Stop()
	}
	if len(p.waiting) > 0 {
		p.timer = time.AfterFunc(time.Until(p.waiting[0].due), func() { p.printUntil(time.Now()) })
	}
}

func (p *pipedLines) printUntil(t time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.printDue(t)
}

// flush prints all lines that wait.
func (p *pipedLines) flush() { p.printUntil(time.Now().Add(time.Second + travelTime)) }
