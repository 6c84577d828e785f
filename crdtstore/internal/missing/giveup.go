package missing

import (
	"maps"
	"slices"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Every wait ends. A want that is given up no longer counts as missing, and no longer holds up an old write. It stays in the
// list and members are still asked for it, so giving up too early loses nothing.

// How long a want is waited for at least, in milliseconds.
const (
	patience    = 60_000 // the write that replaces it, or the policy that admits its holder, may be on the way
	patienceOld = 3000   // for an old write that no member has: nothing is on the way any more
)

// old reports whether a version is so old that every working member has had the time to get it.
func old(v record.Version, now int64) bool { return now-v.HLC.Milli() > view.Horizon.Milliseconds() }

// hopeless reports whether a want is to be given up. others are the members except this host. backlog is when the last part of any
// old write came.
func (o *want) hopeless(others []record.PublicKey, backlog, now int64) bool {
	waited := now - o.Since
	if now-o.came <= patience || waited <= patienceOld {
		return false
	}
	mayHave := func(member record.PublicKey) bool { return !o.refused[member].lacks }
	switch {
	case !slices.ContainsFunc(others, mayHave):
		return waited > patience || old(o.Version, now)
	case !old(o.Version, now):
		return false // a member that has it may be off for some days
	case now-backlog <= patience:
		return false // this host is catching up, and has not asked the holder yet
	case len(o.refused) > 0:
		return waited > patience
	default:
		return waited > view.Horizon.Milliseconds() // no member answers
	}
}

// GiveUp gives up the wants that no host seems to have, and has their paths judged again. others are the members except this host.
// It looks at a bounded number of wants, and the next call continues there.
func (l *List) GiveUp(others []record.PublicKey, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range []*queue{&l.small, &l.large} {
		for range min(len(q.all), looksInARow*looksAtOnce) {
			q.checked = (q.checked + 1) % len(q.all)
			if o := q.all[q.checked]; !o.gone && !o.lost && o.hopeless(others, l.backlog, now) && !l.mayBeReplaced(o, now) {
				l.giveUp(o)
			}
		}
	}
}

// mayBeReplaced reports whether a host that catches up may be about to get a later version than that of an old want. No host keeps
// what was replaced long ago, and that is no loss.
func (l *List) mayBeReplaced(o *want, now int64) bool {
	if !old(o.Version, now) {
		return false
	}
	newest := l.byPath[o.PathKey][0]
	unanswered := newest != o && !newest.lost && len(newest.refused) == 0
	return unanswered || now-l.oldAdded <= patienceOld
}

// GiveUpAll gives up all wants at once, except those of the writes that still wait, and has their paths judged again.
func (l *List) GiveUpAll(waiting *Writes) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range slices.Concat(l.small.all, l.large.all) {
		if !o.gone && waiting.Get(o.Version.Write) == nil {
			l.giveUp(o)
		}
	}
}

// GiveUpTo gives up the wants of a path up to a version, which an earlier run gave up.
func (l *List) GiveUpTo(path record.Tag, highest record.Version) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.byPath[path] {
		if o.Version.Compare(highest) <= 0 {
			l.setLost(o, true)
		}
	}
}

func (l *List) giveUp(o *want) {
	l.setLost(o, true)
	l.lookAgain(Look{Path: o.PathKey})
}

func (l *List) setLost(o *want, lost bool) {
	switch {
	case lost && !o.lost:
		l.lost++
	case !lost && o.lost:
		l.lost--
	}
	o.lost = lost
}

// GivenUp returns a slot if it is missing and was given up.
func (l *List) GivenUp(path record.Tag, v record.Version) (s Slot, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.at(path, v)
	if o == nil || !o.lost {
		return s, false
	}
	return o.Slot, true
}

// Unobtainable reports whether a slot was given up, and every other member has answered that it lacks it. A slot that was given up for
// its age may still come from a member that is off.
func (l *List) Unobtainable(path record.Tag, v record.Version, others func() []record.PublicKey) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.at(path, v)
	if o == nil || !o.lost {
		return false
	}
	return !slices.ContainsFunc(others(), func(member record.PublicKey) bool { return !o.refused[member].lacks })
}

// Paths returns the paths of which something is missing, given up or not. It returns false if there are more than limit.
func (l *List) Paths(limit int) ([]record.Tag, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.byPath) > limit {
		return nil, false
	}
	return slices.Collect(maps.Keys(l.byPath)), true
}

// Awaits reports whether something of a slot is missing, and not given up.
func (l *List) Awaits(path record.Tag, v record.Version) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.at(path, v)
	return o != nil && !o.lost
}

// AskAgain makes AnyNew report the wants that were given up, if there are any. Nothing else prompts the network to ask for them.
func (l *List) AskAgain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.added = l.added || l.lost > 0
}

// Answered notes that a wanted entry came.
func (l *List) Answered(v record.Version, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteBacklog(v, now)
}

func (l *List) noteBacklog(v record.Version, now int64) {
	if old(v, now) {
		l.backlog = now
	}
}
