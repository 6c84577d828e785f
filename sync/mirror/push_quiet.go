package mirror

import (
	"slices"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/plan"
)

// People and programs change files in steps: an editor renames the old file before it writes the new one, a renewal writes the
// key and then the certificate, `rm -r site` comes before `cp -r new site`. The source must see one change. So a local change
// is unsettled while its file is young, gone since just now, or open for writing, and all local changes wait for those.

const (
	// settleTime is how long a local change must have been left alone before it is put.
	settleTime = 200 * time.Millisecond
	// maxOpen is how long a file waits that is open and written now and then, such as a log.
	maxOpen = 10 * time.Minute
)

// isRecent reports whether somebody may still be changing a file of this host. It adds a file that is gone to missing, with the
// time since when that is known. A removal that was held has settled long ago.
func (pub *publisher) isRecent(i plan.Item, missing map[string]time.Time) bool {
	switch {
	case pub.s.m.sink == nil:
		return false
	case i.OnDisk.Kind == plan.Regular:
		age := time.Since(time.Unix(0, i.OnDisk.Fingerprint.ChangeTime))
		return age < pub.settleFor && age > -pub.settleFor // a change in the future is one of the clock
	case !i.HasBase || i.Base.Held:
		return false
	}
	since, known := pub.missing[i.Path]
	if !known {
		since = time.Now()
	}
	missing[i.Path] = since
	return time.Since(since) < pub.settleFor
}

// beingWritten reports whether a program still has the item's file open for writing, and has not left it alone for long.
func (pub *publisher) beingWritten(i plan.Item) bool {
	if i.OnDisk.Kind != plan.Regular || pub.settleFor == 0 || i.Waited >= pub.openFor ||
		time.Since(time.Unix(0, i.OnDisk.Fingerprint.ChangeTime)) >= plan.MaxSettling {
		return false
	}
	if open, known := pub.s.tree.OpenForWriting(i.Path); known {
		return open
	}
	return !pub.s.local.OpenSince(i.Path).IsZero()
}

// waitingSince returns since when a path has been among the local changes that wait.
func (pub *publisher) waitingSince(path string) time.Time {
	since, waits := pub.settling[path]
	if open := pub.s.local.OpenSince(path); !waits || !open.IsZero() && open.Before(since) {
		since = open
	}
	if since.IsZero() {
		return time.Now()
	}
	return since
}

// unsettled reports whether the mirror waits for local changes that will soon be complete, and not only for files such as a log
// that is always open.
func (pub *publisher) unsettled() bool {
	for _, since := range pub.settling {
		if time.Since(since) < plan.MaxSettling {
			return true
		}
	}
	return false
}

// changedSincePlan reports whether something else changed since the plan was made. The changes may belong together, so all wait.
func (pub *publisher) changedSincePlan(items []plan.Item) bool {
	if !pub.s.local.Changed() || slices.ContainsFunc(items, func(i plan.Item) bool { return i.Waited >= plan.MaxSettling }) {
		return false
	}
	for _, i := range items {
		pub.settling[i.Path] = time.Now().Add(-i.Waited)
	}
	return len(items) > 0
}

// In ModeBoth a command may write a file beside those that it reads, as postmap does, and other bytes each time. The other host
// takes the file and runs its own command, which writes the file again, and so on without end. So a mirror counts how often a
// command of this host writes over what came from another one, and puts the file after growing pauses.
const (
	freeRounds  = 2 // so that each host has the file that belongs to the last edit
	firstRound  = 30 * time.Second
	lastRound   = 24 * time.Hour
	whyFeedback = "commands on several hosts write this file in turn, with another content each time: exclude it from the mirror; " +
		"until then it is put after growing pauses"
)

// feedback is a file that a command of this host wrote.
type feedback struct {
	rounds  int
	wrote   time.Time      // the file's time when it was counted
	until   time.Time      // it waits
	version record.Version // that the source gave it; zero: not put yet
}

// pauseFeedback takes the changes out of the plan that have to wait, and names them.
func (pub *publisher) pauseFeedback(p *plan.Plan) {
	s := pub.s
	for _, list := range []*[]plan.Item{&p.Push, &p.Conflict} {
		*list = slices.DeleteFunc(*list, func(i plan.Item) bool {
			if s.m.o.Mode != ModeBoth || i.OnDisk.Kind != plan.Regular || !s.m.countFeedback(i, time.Now()) {
				return false
			}
			s.setFailing(i.Path, whyFeedback)
			return true
		})
	}
}

// countFeedback reports whether a local change has to wait.
func (m *Mirror) countFeedback(i plan.Item, now time.Time) bool {
	e := m.feedback[i.Path]
	if e.wrote.Equal(i.OnDisk.ModTime) {
		return now.Before(e.until)
	}
	if !m.byCommand(i.OnDisk.ModTime) {
		return false
	}
	pause := e.until.Sub(e.wrote)
	if now.Sub(e.wrote) > 10*time.Minute+4*max(pause, 0) { // another edit than the one that began it
		e.rounds = 0
	}
	if i.HasBase && i.Base.Version != e.version {
		e.rounds++
	}
	e.wrote, e.until = i.OnDisk.ModTime, i.OnDisk.ModTime
	if e.rounds >= freeRounds {
		e.until = now.Add(min(firstRound<<min(2*(e.rounds-freeRounds), 20), lastRound))
	}
	m.feedback[i.Path] = e
	return now.Before(e.until)
}

// byCommand reports whether a command of the mirror was running at this time, or is now.
func (m *Mirror) byCommand(at time.Time) bool {
	const tick = 100 * time.Millisecond // file systems take their time from a coarse clock
	within := func(start time.Time, took time.Duration) bool {
		return !start.IsZero() && at.After(start.Add(-tick)) && at.Before(start.Add(took+tick))
	}
	if m.o.Triggers != nil {
		for _, t := range m.o.Triggers.Status() {
			if t.Pending || within(t.LastRun, t.LastTook) {
				return true
			}
		}
	}
	return within(m.ranAt, m.ranFor)
}
