package hostlock

import (
	"errors"
	"maps"
	"slices"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
)

// This file is the ledger's side of a round, in which the host takes, keeps or gives back one lock. The round first reads here what the
// users of the lock need, and then records its result. A prefix must name a lock of the ledger, as it does while that lock's rounds run.

// restAfterUse is how long a host does not ask for a lock that it has given back, so that the hosts that have waited come first.
const restAfterUse = time.Second

// errLeaves refuses a write to the store after Locks.Leave has deleted the values of this host.
var errLeaves = errors.New("this host leaves")

// needs returns what the users need of a lock, whether the host still has a reason to take part in it, and whether the host is leaving
// the network. It gives back a lock that the host has taken for a user that no longer asks for it.
func (b *ledger) needs(prefix string) (own restartlock.Own, takesPart, leaves bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.byPrefix[prefix]
	wanted := l.anyUser((*userRecord).waits)
	if !wanted && !l.anyUser((*userRecord).holds) {
		l.held = false
	}
	own.Holds = l.held
	own.Wants = wanted && !l.held && time.Since(l.gaveBack) >= restAfterUse
	own.Forced = l.anyUser((*userRecord).isForced)
	takesPart = l.mirrored || wanted || l.anyUser((*userRecord).mayBeDown)
	return own, takesPart, b.leaving > 0
}

// isWanted reports whether a user has recently asked for a lock.
func (b *ledger) isWanted(prefix string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.byPrefix[prefix].anyUser((*userRecord).waits)
}

// isWatched reports whether the host lacks a lock for which Watch was called recently.
func (b *ledger) isWatched(prefix string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.byPrefix[prefix]
	return !l.held && time.Now().Before(l.watchUntil)
}

// roundResult is the result of a complete round.
type roundResult struct {
	// version identifies the value that this host has stored for the lock.
	version record.Version
	// others are the other hosts that have registered for the lock.
	others []record.PublicKey
	// blocker is the host that keeps this one from the lock, if any.
	blocker restartlock.Blocker
	// asked says that this host has tried to get the lock in this round.
	asked bool
	// took says that it has got the lock in this round.
	took bool
}

// noteRound records the result of a complete round.
func (b *ledger) noteRound(prefix string, r roundResult) {
	b.update(prefix, func(l *lock) {
		l.apply(roundCompleted)
		l.version, l.since, l.others = r.version, r.version.HLC.Time(), r.others
		l.why, l.blockedByOther = r.blocker.Explain(prefix), r.blocker.Lasts()
		if r.asked {
			l.forecast = holdup.Reason{}
		}
		if r.took {
			l.held = true
		}
	})
}

// noteForecast records which host would block a lock if a user wanted it.
func (b *ledger) noteForecast(prefix string, blocker restartlock.Blocker) {
	b.update(prefix, func(l *lock) { l.forecast = blocker.Explain(prefix) })
}

// noteHindered records that a problem on this host keeps it from taking a lock. The cause must name no path; the detail may.
func (b *ledger) noteHindered(prefix, cause, detail string) {
	b.update(prefix, func(l *lock) { l.why, l.blockedByOther = restartlock.Hindered(prefix, cause, detail), false })
}

// noteDenied records that the policy does not let this host take part in a lock.
func (b *ledger) noteDenied(prefix string, why holdup.Reason) {
	b.update(prefix, func(l *lock) {
		l.apply(rightsMissing)
		l.why = why
	})
}

// noteLost gives up a lock whose value somebody has removed, since another host may have taken it. The applications of its users may
// still be down, so the host continues to block the others.
func (b *ledger) noteLost(prefix string) {
	b.update(prefix, func(l *lock) {
		for _, u := range l.users {
			u.apply(lockLost)
			u.grant = ""
		}
		l.held = false
		b.unsaved = true
		_ = b.save() // follow repeats it within a second
	})
}

// update changes a lock with mu locked, and wakes the requests that wait if their answer may be different now.
func (b *ledger) update(prefix string, change func(*lock)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.byPrefix[prefix]
	before := *l
	change(l)
	if l.why != before.why {
		b.log.Debug("the reason of a wait for a restart lock has changed", "lock", prefix, "reason", l.why.String())
	}
	if l.state != before.state || l.held != before.held || l.why != before.why {
		close(b.changed)
		b.changed = make(chan struct{})
	}
}

// prepareWrite returns an error if the host must not write a value to the store now. A lock must be in the file first, or a crash could
// leave a value that the host never deletes.
func (b *ledger) prepareWrite() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	err := b.save()
	if b.leaving > 0 {
		return errLeaves
	}
	return err
}

// forget removes a lock unless a mirror or a user still has it, and reports whether it did. The lock's rounds must end then.
func (b *ledger) forget(prefix string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.byPrefix[prefix]
	if l.mirrored || len(l.users) > 0 {
		return false
	}
	delete(b.byPrefix, prefix)
	b.unsaved = true
	return true
}

// beginLeave keeps the host from taking or lending any lock until endLeave is called. It returns the prefixes of all locks.
func (b *ledger) beginLeave() (prefixes []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leaving++
	return slices.Collect(maps.Keys(b.byPrefix))
}

// endLeave takes back one call of beginLeave.
func (b *ledger) endLeave() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leaving--
}
