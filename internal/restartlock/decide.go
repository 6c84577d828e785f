package restartlock

import (
	"time"

	"syncagent/internal/record"
)

// Own is the host that decides.
type Own struct {
	Shown   Value          // by its store
	Version record.Version // of Shown; zero: the store shows no value that this host has written

	Holds  bool // it has taken the lock, and not all its mirrors are done with it
	Wants  bool // a mirror waits for the lock
	Forced bool // see Value
}

// Host is another host that has registered for the lock.
type Host struct {
	Name    string
	Value   Value
	Version record.Version
	Doubt   Doubt
	Answer  *Answer // in this round; nil: it is silent

	// These are only for messages.
	Since       time.Time // of Value, or of the cause of Doubt
	SilentSince time.Time
	Mark        string // with Marked: the path of that value
	Denied      bool   // see Lacks
}

// Doubt says why a host counts as down, whatever its Value.
type Doubt uint8

// The doubts.
const (
	NoDoubt     Doubt = iota
	Void              // the policy has voided its last value
	Overwritten       // somebody else has written its value, as a restore does
	Marked            // there is another value below its HostPrefix, such as for maintenance
)

// Answer has the versions that a host shows, in one state of its store, at the path of the asking host and at its own.
type Answer struct{ Asker, Own record.Version }

// Cause says how a host keeps another one waiting.
type Cause uint8

// The causes. A later one tells an operator more.
const (
	NoCause  Cause = iota
	Rival          // it asks, too, and has to withdraw
	Ahead          // it asks, too, and comes first
	Behind         // one of the two stores lacks the last value of the other host
	Silent         // it does not answer
	Unproven       // see Value.Forced
	Holding        // it has the lock
	Doubtful       // see Host.Doubt
)

// Blocker is the host that keeps another one waiting. The zero value is none.
type Blocker struct {
	Host  Host
	Cause Cause
}

// Lasts reports whether the wait is more than a part of asking for the lock.
func (b Blocker) Lasts() bool { return b.Cause >= Silent }

// Decide returns the value that a host is to have next. If that is Holds, the host has the lock once it has written it. The answers
// must have been asked for after Own and the values were read. The blocker is the first of the hosts with the highest Cause.
func Decide(own Own, others []Host) (next Value, blocker Blocker) {
	next = Value{Phase: Idle, Forced: own.Forced}
	if own.Holds {
		next.Phase = Holds
		return next, blocker
	}
	if !own.Wants {
		return next, blocker
	}
	asks := own.Shown == Value{Phase: Asks, Forced: own.Forced} && !own.Version.IsZero()
	yields := false
	for _, h := range others {
		cause := causeOf(own, asks, h)
		if cause > blocker.Cause {
			blocker = Blocker{h, cause}
		}
		// A host that has asked stays while answers are missing, or one slow answer would send it to the end of the queue.
		waitsItOut := cause == Rival || cause == Behind || (cause == Silent && asks)
		yields = yields || (cause != NoCause && !waitsItOut)
	}
	switch {
	case yields:
	case asks && blocker.Cause == NoCause:
		next.Phase = Holds
	default:
		next.Phase = Asks
	}
	return next, blocker
}

// causeOf returns how another host keeps this one from the lock. Asks says that the store shows the request of this one.
func causeOf(own Own, asks bool, h Host) Cause {
	switch {
	case h.Doubt != NoDoubt:
		return Doubtful
	case h.Value.Phase == Holds:
		return Holding
	case h.Value.Forced && !own.Forced: // hosts that are down together must not block each other's repair
		return Unproven
	case h.Answer == nil:
		return Silent
	case h.Value.Phase == Asks && asks && comesFirst(own, h):
		return Rival
	case h.Value.Phase == Asks:
		return Ahead
	case asks && *h.Answer != Answer{Asker: own.Version, Own: h.Version}:
		return Behind
	}
	return NoCause
}

// comesFirst orders two hosts that ask together. Any order would be safe, so a wrong clock only costs a host its place.
func comesFirst(own Own, h Host) bool {
	if own.Forced != h.Value.Forced {
		return own.Forced
	}
	return own.Version.Compare(h.Version) < 0
}
