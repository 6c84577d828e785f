package view

import "syncagent/internal/firstsync"

// Reason says why an agent cannot tell what a path holds.
type Reason uint8

// The reasons.
const (
	Known       Reason = iota // no reason: the agent can tell
	NotReadable               // the policy hides the path from this agent
	NotArrived                // the newest version, or another part of its write, is still being fetched
	NotSynced                 // the agent is new, and lacks even the blocks
)

// String returns the reason as the end of a sentence about a path.
func (r Reason) String() string {
	switch r {
	case NotReadable:
		return "this host may not read it"
	case NotArrived:
		return "its newest version has not arrived on this host"
	case NotSynced:
		return firstsync.Cause
	}
	return "it is known"
}

// Decides reports whether a slot decides what its path holds, unless a higher one does. A version that no host has decides nothing.
func (r *Rules) Decides(s *Slot) bool {
	if s.IsVoid() || !r.Due(s.Version) || !r.Allowed(s) {
		return false
	}
	return s.Holds() || r.Unobtainable == nil || !r.Unobtainable(s)
}

// Latest returns the slot that a host with all rights and all values shows, or nil. The slots are in descending order.
func Latest(slots []*Slot, r *Rules) *Slot {
	for _, s := range slots {
		if r.Decides(s) {
			return s
		}
	}
	return nil
}

// WhyNotShown returns why this agent does not show the result of Latest, or Known if it does.
func (r *Rules) WhyNotShown(latest *Slot) Reason {
	switch {
	case r.Unsynced && (latest == nil || !latest.Own):
		return NotSynced
	case latest == nil:
		return Known
	case !r.Reads(latest):
		return NotReadable
	case !r.Holds(latest) || !r.Ready(latest.Version.Write):
		return NotArrived
	}
	return Known
}
