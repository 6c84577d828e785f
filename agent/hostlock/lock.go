package hostlock

import (
	"slices"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// This file has the agent's records of one restart lock and of its users on this host. The ledger owns them, and its mutex guards them.

// wishKept is how long a request for the lock counts unless the user repeats it. A user whose mirror is not known is kept equally long.
const wishKept = 5 * time.Second

// lock is what this host knows about one restart lock. Each lock has a goroutine, which asks the other hosts for it in rounds.
type lock struct {
	// prefix names the lock. The hosts keep their values for it below this prefix in the store.
	prefix string
	// wake starts the next round at once.
	wake pause.Signal
	// users are the mirrors and trials that have asked about the lock, and are not done with it.
	users []*userRecord

	// state says whether the agent may lend the lock. It changes only by lockTransitions.
	state lockState
	// held says that this host has the lock. It is independent of state. It is set by the round that takes the lock, and at the agent's
	// start if locks.json names a holder. It is cleared when the last holder is done, when the user for which the lock was taken no longer
	// asks for it, and when somebody removes this host's value from the store.
	held bool
	// mirrored says that a mirror of this host has the lock in its settings. It is independent of state and held: a trial can take a lock
	// that no mirror has yet.
	mirrored bool
	// gaveBack is when the last user that had the lock was done with it.
	gaveBack time.Time
	// watchUntil is the time until which the rounds ask other hosts although no user wants the lock, see ledger.Watch.
	watchUntil time.Time
	// announced is when the follower last said that a services file, which waits for its turn, will need the lock.
	announced time.Time
	// lastTrial is when ledger.dropGone last found onTrial true.
	lastTrial time.Time

	// version identifies the value that this host had stored for the lock at the end of the last complete round.
	version record.Version
	// since is when that version was written. It is zero before the first complete round.
	since time.Time
	// others are the other hosts that have registered for the lock, as of that round.
	others []record.PublicKey
	// why tells a user that wants the lock why the host does not have it. It is empty if no reason is known.
	why holdup.Reason
	// blockedByOther says that why names a host that blocks the lock, and does not merely ask for it at the same time. It only describes why.
	blockedByOther bool
	// forecast says which host would block the lock if a user wanted it. It is empty if none would, and while a user wants it.
	forecast holdup.Reason
}

// apply changes the state of the lock by an event.
func (l *lock) apply(event lockEvent) { l.state = lockTransitions.after(l.state, event) }

// anyUser reports whether a condition is true for some user of the lock.
func (l *lock) anyUser(is func(*userRecord) bool) bool { return slices.ContainsFunc(l.users, is) }

// onTrial reports whether a trial has the lock, or runs without it.
func (l *lock) onTrial() bool {
	return l.anyUser(func(u *userRecord) bool { return u.trial && u.mayBeDown() })
}

// userRecord is the agent's record of one user of a lock: a mirror, or a trial, which is the test of a new services file.
type userRecord struct {
	// dir is the directory of the mirror. For a trial, it is the directory of the mirror that follows the services file.
	dir string
	// journal tells mirrors apart whose directories have the same name. If it is empty, the record stands for any of them.
	journal string
	// trial says that the user is the trial of a services file. It never changes.
	trial bool

	// state says whether the user has the lock, or has run without it. It changes only by userTransitions.
	state userState
	// grant names the user's permission to run commands. It is empty until the first one, and again after the host has lost the lock.
	grant string
	// skipsForAll says that an operator has let this trial, and with it all users of the host, run without the lock. It is independent of
	// state, and lasts until the trial is done.
	skipsForAll bool

	// wants says that the user's last request asked for the lock. Like fails, it is the user's own word, and independent of state.
	wants bool
	// fails says that the user's last request reported a failed command or probe.
	fails bool
	// hasFailed says that it has reported one since it got the lock. Unlike fails, it lasts while the user tries again.
	hasFailed bool
	// purpose is that of the user's last request. It is never nil.
	purpose *Purpose
	// seen is when the user last sent a request, or when the agent read it from locks.json.
	seen time.Time
}

// is reports whether the record belongs to the mirror with a directory and a journal. An empty journal matches any.
func (u *userRecord) is(dir, journal string) bool {
	return u.dir == dir && (u.journal == journal || u.journal == "" || journal == "")
}

// apply changes the state of the user by an event.
func (u *userRecord) apply(event userEvent) { u.state = userTransitions.after(u.state, event) }

// holds reports whether the user has the lock.
func (u *userRecord) holds() bool { return u.state == userHolds }

// isForced reports whether the user's commands may have run without the lock.
func (u *userRecord) isForced() bool { return u.state == userForced }

// mayBeDown reports whether the user's commands may have stopped its application. No other host may restart then.
func (u *userRecord) mayBeDown() bool { return u.holds() || u.isForced() }

// waits reports whether the user has recently asked for the lock.
func (u *userRecord) waits() bool { return u.wants && time.Since(u.seen) < wishKept }
