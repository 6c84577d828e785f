package hostlock

import (
	"maps"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
)

// This file answers questions about the restart locks of this host, for `syncagent status`, the alarms, the waves and other hosts.
// Nothing here takes a lock or gives one back.

// Note returns a line for the status of a mirror. It says that the mirror keeps other hosts from its lock, or that another host would
// block that lock. It is empty if neither is true, or if only the second is and the mirror's own LockWait says so already.
func (b *ledger) Note(m *apiv1.Mirror) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	const until = ": no other host restarts until its commands and its probe have succeeded"
	for _, prefix := range slices.Sorted(maps.Keys(b.byPrefix)) {
		l := b.byPrefix[prefix]
		i := slices.IndexFunc(l.users, func(u *userRecord) bool { return u.dir == m.GetDir() && u.mayBeDown() })
		switch {
		case i >= 0 && l.users[i].isForced():
			return "it has run without the restart lock " + prefix + until
		case i >= 0 && l.since.IsZero():
			return "this host has held the restart lock " + prefix + " since before its agent started" + until
		case i >= 0:
			return "this host has held the restart lock " + prefix + " since " + l.since.UTC().Format(time.RFC3339) + until
		case !l.forecast.IsZero() && m.GetRestartLock() == prefix && m.GetLockWait() == "":
			return l.forecast.String()
		}
	}
	return ""
}

// Watch has the rounds of a lock ask the other hosts for some time, although no user wants the lock, so that Note can name a silent host.
// It is for a change that waits for its waves: the host that is to take that change first may be waiting for the lock.
func (b *ledger) Watch(prefix string, d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l := b.byPrefix[prefix]; l != nil {
		l.watchUntil = time.Now().Add(d)
	}
}

// HoldsAndFails reports whether this host blocks a lock until a repair comes, because a command or a probe fails. With anyLock, all locks
// count that the waiting services file needs, whatever the prefix.
func (b *ledger) HoldsAndFails(prefix string, anyLock bool) bool {
	return b.anyHolder(prefix, anyLock, func(u *userRecord) bool { return u.fails })
}

// HoldsSinceFailure is HoldsAndFails for a caller that asks only once. It is also true while the command is being tried again.
func (b *ledger) HoldsSinceFailure(prefix string, anyLock bool) bool {
	return b.anyHolder(prefix, anyLock, func(u *userRecord) bool { return u.hasFailed })
}

func (b *ledger) anyHolder(prefix string, anyLock bool, is func(*userRecord) bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.byPrefix {
		forFile := time.Since(l.announced) < wishKept || l.anyUser(func(u *userRecord) bool { return u.trial })
		concerned := l.prefix == prefix || (anyLock && forFile)
		if concerned && l.anyUser(func(u *userRecord) bool { return u.mayBeDown() && is(u) }) {
			return true
		}
	}
	return false
}

// Others returns the other hosts that have registered for a lock. The caller must not change the list.
func (b *ledger) Others(prefix string) []record.PublicKey {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l := b.byPrefix[prefix]; l != nil {
		return l.others
	}
	return nil
}

// OthersOfAny returns Others of all locks of this host. A host may occur several times.
func (b *ledger) OthersOfAny() (hosts []record.PublicKey) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.byPrefix {
		hosts = append(hosts, l.others...)
	}
	return hosts
}

// denials returns the locks that this host needs but for which the policy gives it no rights: the reason for an alarm, by prefix.
func (b *ledger) denials() map[string]holdup.Reason {
	b.mu.Lock()
	defer b.mu.Unlock()
	denied := map[string]holdup.Reason{}
	for prefix, l := range b.byPrefix {
		if l.state == lockDenied && (l.mirrored || len(l.users) > 0) {
			denied[prefix] = l.why
		}
	}
	return denied
}

// hasSeen reports whether the last round of a lock has seen a version of this host's value. If not, it starts the next round. The function
// selects the lock by its prefix. Only a lock that keeps other hosts waiting counts; for any other, the result is true.
func (b *ledger) hasSeen(version record.Version, selects func(prefix string) bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for prefix, l := range b.byPrefix {
		if selects(prefix) && l.version != version && (l.held || l.anyUser((*userRecord).mayBeDown)) {
			l.wake.Notify()
			return false
		}
	}
	return true
}
