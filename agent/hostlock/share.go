package hostlock

import (
	"slices"
	"time"

	"syncagent/internal/record"
)

// This file decides which users of a host have a lock at the same time. They restart the same application, so the command of one would
// fail the probe of another, and a good change would be rolled back. A grant cannot be taken back safely, so a user waits from the other's
// grant on, and not only during its probe.

// Purpose is what a user needs a lock for. Nobody changes it.
type Purpose struct {
	// Writes have made its change. There are none if its command is for files that are in place, or for its first ones.
	Writes []record.ID
	// AnyWrite says that the change may be part of any write, because the user does not say, or because the store cannot tell.
	AnyWrite bool
	// Probes says that a probe follows its commands.
	Probes bool
}

// sharesWriteWith reports whether two changes may be parts of one write, which an application has to get whole.
func (p *Purpose) sharesWriteWith(other *Purpose) bool {
	return p.AnyWrite || other.AnyWrite || slices.ContainsFunc(p.Writes, func(w record.ID) bool { return slices.Contains(other.Writes, w) })
}

// keepsOut reports whether a user that lacks the lock has to wait for the users that have it. It does not if one of them fails, since its
// change may be the repair, or if one of them has a part of the same write.
func (l *lock) keepsOut(u *userRecord) (waits bool) {
	onTrial := l.onTrial()
	for _, other := range l.users {
		runs := time.Since(other.seen) < wishKept // a mirror that has stopped keeps its lock, but runs no probe
		if other == u || other.trial || !other.mayBeDown() || !runs {
			continue
		}
		sameFile := onTrial && len(u.purpose.Writes)+len(other.purpose.Writes) == 0 // the write is that of the services file
		sameWrite := !u.trial && (sameFile || u.purpose.sharesWriteWith(other.purpose))
		if other.fails || sameWrite {
			return false
		}
		waits = waits || u.purpose.Probes || other.purpose.Probes
	}
	return waits
}
