package hostlock

import (
	"slices"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
)

// This file has the agent's records of one restart lock and of its users on this host. The ledger owns them, and its mutex guards them.

// wishKept is how long a request for the lock counts unless the user repeats it. A user whose mirror is not known is kept equally long.
const wishKept = 5 * time.Second

// lock is what this host knows about one restart lock. A goroutine runs rounds for it, in which it takes the lock from the other hosts.
type lock struct {
	// prefix names the lock. The hosts keep their values for it below this prefix in the store.
	prefix string
	// wake starts the next round at once.
	wake pause.Signal
	// users are the mirrors and trials that have asked about the lock, and are not done with it.
	users []*userRecord

	// known says that a round has ended since the agent started.
	known bool
	// denied says that the policy does not let this host take part.
	denied bool
	// held says that this host has the lock.
	held bool
	// mirrored says that a mirror of this host has the lock in its settings.
	mirrored bool
	// gaveBack is when the last user that had the lock was done with it.
	gaveBack time.Time
	// watchUntil is the time until which the rounds ask other hosts although no user wants the lock, see ledger.Watch.
	watchUntil time.Time

	// version is that of this host's value in the store, as the last complete round has left it.
	version record.Version
	// since is when that version was written. It is zero before the first complete round.
	since time.Time
	// others are the other hosts that have registered for the lock, as of that round.
	others []record.PublicKey
	// why tells a user that wants the lock why the host does not have it. It is empty if no reason is known.
	why string
	// blockedByOther says that why names a host that blocks the lock, and does not merely ask for it at the same time.
	blockedByOther bool
	// forecast says which host would block the lock if a user wanted it. It is empty if none would, and while a user wants it.
	forecast string
}

// anyUser reports whether a condition is true for some user of the lock.
func (l *lock) anyUser(is func(*userRecord) bool) bool { return slices.ContainsFunc(l.users, is) }

// userRecord is the agent's record of one user of a lock: a mirror, or the trial of a new services file.
type userRecord struct {
	// Dir is the directory of the mirror. For a trial, it is that of the mirror that follows the services file.
	Dir string `json:"dir"`
	// Journal tells mirrors apart whose directories have the same name. If it is empty, the record stands for any of them.
	Journal string `json:"journal,omitempty"`
	// Trial says that the user is the trial of a services file.
	Trial bool `json:"trial,omitempty"`

	// Holds says that the user has the lock.
	Holds bool `json:"holds,omitempty"`
	// Forced says that the user's commands may have run without the lock. It is never set with Holds.
	Forced bool `json:"forced,omitempty"`
	// Skips says that an operator has let this trial, and with it all users of the host, run without the lock.
	Skips bool `json:"skips,omitempty"`
	// Grant names the user's permission to run commands. It is empty until the first one, and again after the host has lost the lock.
	Grant string `json:"grant,omitempty"`

	// wants says that the user's last request asked for the lock.
	wants bool
	// fails says that the user's last request reported a failed command or probe.
	fails bool
	// seen is when the user last sent a request, or was otherwise known to exist.
	seen time.Time
}

// is reports whether the record belongs to the mirror with a directory and a journal. An empty journal matches any.
func (u *userRecord) is(dir, journal string) bool {
	return u.Dir == dir && (u.Journal == journal || u.Journal == "" || journal == "")
}

// holds reports whether the user has the lock.
func (u *userRecord) holds() bool { return u.Holds }

// isForced reports whether the user's commands may have run without the lock.
func (u *userRecord) isForced() bool { return u.Forced }

// mayBeDown reports whether the user's commands may have stopped its application. No other host may restart then.
func (u *userRecord) mayBeDown() bool { return u.holds() || u.isForced() }

// waits reports whether the user has recently asked for the lock.
func (u *userRecord) waits() bool { return u.wants && time.Since(u.seen) < wishKept }
