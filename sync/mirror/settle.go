package mirror

import (
	"slices"
	"time"

	"syncagent/crdtstore/record"
)

// People and programs change files in steps: an editor renames the old file before it writes the new one, a renewal writes the
// key and then the certificate, `rm -r site` comes before `cp -r new site`. The source must see one change. So a local change
// is unsettled while its file is young, gone since just now, or open for writing, and all local changes wait for those.

const (
	// settleTime is how long a local change must have been left alone before it is put.
	settleTime = 200 * time.Millisecond
	// maxSettling is how long changes wait for an unsettled file, and how long a file that is open must have been left alone.
	maxSettling = 30 * time.Second
	// maxOpen is how long a file waits that is open and written now and then, such as a log.
	maxOpen = 10 * time.Minute
)

// isRecent reports whether somebody may still be changing a file of this host. It adds a file that is gone to missing, with the
// time since when that is known. A removal that was held has settled long ago.
func (s *publisher) isRecent(i item, missing map[string]time.Time) bool {
	switch {
	case s.m.sink == nil:
		return false
	case i.have.kind == regular:
		age := time.Since(time.Unix(0, i.have.fingerprint.changed))
		return age < s.settleFor && age > -s.settleFor // a change in the future is one of the clock
	case !i.based || i.base.held:
		return false
	}
	since, known := s.missing[i.path]
	if !known {
		since = time.Now()
	}
	missing[i.path] = since
	return time.Since(since) < s.settleFor
}

// beingWritten reports whether a program still has the item's file open for writing, and has not left it alone for long.
func (s *publisher) beingWritten(i item) bool {
	if i.have.kind != regular || s.settleFor == 0 || i.waited >= s.openFor ||
		time.Since(time.Unix(0, i.have.fingerprint.changed)) >= maxSettling {
		return false
	}
	if open, known := s.tree.openForWriting(i.path); known {
		return open
	}
	return !s.local.openSince(i.path).IsZero()
}

// waitingSince returns since when a path has been among the local changes that wait.
func (s *publisher) waitingSince(path string) time.Time {
	since, waits := s.settling[path]
	if open := s.local.openSince(path); !waits || !open.IsZero() && open.Before(since) {
		since = open
	}
	if since.IsZero() {
		return time.Now()
	}
	return since
}

// unsettled reports whether the mirror waits for local changes that will soon be complete, and not only for files such as a log
// that is always open.
func (s *publisher) unsettled() bool {
	for _, since := range s.settling {
		if time.Since(since) < maxSettling {
			return true
		}
	}
	return false
}

// changedSincePlan reports whether something else changed since the plan was made. The changes may belong together, so all wait.
func (s *publisher) changedSincePlan(items []item) bool {
	if !s.local.changed() || slices.ContainsFunc(items, func(i item) bool { return i.waited >= maxSettling }) {
		return false
	}
	for _, i := range items {
		s.settling[i.path] = time.Now().Add(-i.waited)
	}
	return len(items) > 0
}

// holdBack moves the local changes that have to wait to p.settling: the unsettled ones, and all others while one of those has not
// been so for long, but not longer than maxSettling. Removals that were held do not wait, since an agreement to them counts for one
// pass.
func (p *plan) holdBack(open func(item) bool) {
	together, late := false, false
	for _, list := range [][]item{p.push, p.conflict, p.drop} {
		for n := range list {
			i := &list[n]
			i.fresh = !i.base.held && (i.fresh || open != nil && open(*i))
			together = together || i.fresh && i.waited < maxSettling
			late = late || !i.fresh && i.waited >= maxSettling
		}
	}
	for _, list := range []*[]item{&p.push, &p.conflict, &p.drop} {
		*list = slices.DeleteFunc(*list, func(i item) bool {
			wait := i.fresh || together && !late && !i.base.held
			if wait {
				p.settling = append(p.settling, i)
			}
			return wait
		})
	}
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
func (s *publisher) pauseFeedback(p *plan) {
	for _, list := range []*[]item{&p.push, &p.conflict} {
		*list = slices.DeleteFunc(*list, func(i item) bool {
			if s.m.o.Mode != ModeBoth || i.have.kind != regular || !s.m.countFeedback(i, time.Now()) {
				return false
			}
			s.setFailing(i.path, whyFeedback)
			return true
		})
	}
}

// countFeedback reports whether a local change has to wait.
func (m *Mirror) countFeedback(i item, now time.Time) bool {
	e := m.feedback[i.path]
	if e.wrote.Equal(i.have.wrote) {
		return now.Before(e.until)
	}
	if !m.byCommand(i.have.wrote) {
		return false
	}
	pause := e.until.Sub(e.wrote)
	if now.Sub(e.wrote) > 10*time.Minute+4*max(pause, 0) { // another edit than the one that began it
		e.rounds = 0
	}
	if i.based && i.base.version != e.version {
		e.rounds++
	}
	e.wrote, e.until = i.have.wrote, i.have.wrote
	if e.rounds >= freeRounds {
		e.until = now.Add(min(firstRound<<min(2*(e.rounds-freeRounds), 20), lastRound))
	}
	m.feedback[i.path] = e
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
