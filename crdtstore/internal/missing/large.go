package missing

import (
	"maps"
	"slices"

	"syncagent/acl"
	"syncagent/internal/record"
)

// A mirror asks for the large values on their way, so that it does not run ahead of them. A want ends before its turn is committed, and
// the mirror's watch reports the value later still. So the list remembers such wants for a while.

const (
	endedFor = 60_000 // milliseconds for which a want for chunks is remembered, at least
	flowsFor = 30_000 // milliseconds without a chunk after which a download has stopped; a slow link needs seconds for one
	maxLarge = 1000   // wants that are remembered, and open ones in the result of Large
)

// endedWant is a want for chunks that was dropped.
type endedWant struct {
	Slot
	seen int64 // when a caller first met it; 0: none has
}

// Large is a version whose chunks are wanted, or were until lately.
type Large struct {
	record.Want
	Ended   bool
	Flowing bool // it is new, or some want has got a chunk lately: downloads take turns
}

// Outlook is what decides whether chunks can be expected.
type Outlook struct {
	Policy    *acl.Policy
	Connected []record.PublicKey // other members
	NoRoom    bool               // nobody is asked for chunks
	Now       int64
}

func (l *List) noteEnded(o *want) {
	if len(l.ended) == maxLarge {
		l.ended = l.ended[1:]
	}
	l.ended = append(l.ended, endedWant{Want: o.Want, Tags: o.Tags})
}

// AnyLarge reports whether Large may return something.
func (l *List) AnyLarge(now int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.ended) - 1; i >= 0 && l.ended[i].seen == 0; i-- {
		l.ended[i].seen = now
	}
	for len(l.ended) > 0 && now-l.ended[0].seen > endedFor {
		l.ended = l.ended[1:]
	}
	return len(l.ended) > 0 || len(l.large.all) > l.large.gone
}

// Large returns the newest of the selected wants for chunks, and those that have ended lately. It leaves out what no reachable member
// seems to have.
func (l *List) Large(selects func(tags []record.Tag) bool, at Outlook) (all []Large) {
	var open []want
	l.mu.Lock()
	if at.NoRoom {
		l.noRoom = at.Now
	}
	noRoom, lastChunk := l.noRoom, l.lastChunk
	for _, o := range l.ended {
		if selects(o.Tags) {
			all = append(all, Large{Want: o.Want, Ended: true})
		}
	}
	for _, o := range slices.Backward(l.large.all[max(0, len(l.large.all)-looksInARow*looksAtOnce):]) {
		if !o.gone && !o.lost && len(open) < maxLarge && selects(o.Tags) {
			open = append(open, want{Slot: o.Slot, came: o.came, refused: maps.Clone(o.refused)})
		}
	}
	l.mu.Unlock()
	for _, o := range open {
		if o.mayCome(at, noRoom) {
			all = append(all, Large{Want: o.Want, Flowing: at.Now-max(o.Since, lastChunk, noRoom) < flowsFor})
		}
	}
	return all
}

// mayCome reports whether the chunks of a want are expected, once there is room. NoRoom is when there last was none.
func (o *want) mayCome(at Outlook, noRoom int64) bool {
	switch {
	case o.hasHolderAmong(at.Connected, at.Policy):
		return true
	case at.NoRoom: // only an answer counts, or each restart and each cut would end the wait
		return len(o.refused) == 0 || o.came != 0
	}
	if o.came != 0 && at.Now-o.came < flowsFor { // a slow link may break for a moment
		return true
	}
	// A hub that has refused may be fetching the value itself, and a holder behind a relay takes a moment to reach.
	return at.Now-max(o.Since, o.came, noRoom) < chunksFlow
}
