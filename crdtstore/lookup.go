package crdtstore

import (
	"errors"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

type (
	// Reason says why this agent cannot tell what a path holds.
	Reason = view.Reason
	// UnknownError is the error for an answer that this agent does not have. It names the path and the Reason.
	UnknownError = apply.UnknownError
)

// The reasons.
const (
	Known       = view.Known       // no reason: the agent can tell
	NotReadable = view.NotReadable // the policy hides the path from this agent
	NotArrived  = view.NotArrived  // the newest version, or another part of its write, is still being fetched
	NotSynced   = view.NotSynced   // the agent is new, and lacks even the blocks
)

// Lookup is what a path holds on a host with all rights and every value whose write is known here. There are three answers: present,
// absent and unknown. The fields are private, so a caller gets the first two only together with the third.
type Lookup struct {
	path    string
	version record.Version
	present bool
	unknown Reason
}

// Present reports whether the path has a value. If this agent cannot tell, it fails with an *UnknownError.
func (l Lookup) Present() (bool, error) {
	if l.unknown != Known {
		return false, &UnknownError{Path: l.path, Reason: l.unknown}
	}
	return l.present, nil
}

// Unknown returns why this agent cannot tell what the path holds, or Known.
func (l Lookup) Unknown() Reason { return l.unknown }

// Version returns the version that decides, which may be a delete. Every host knows it, whatever the answer. It is zero if no
// write of the path counts.
func (l Lookup) Version() record.Version { return l.version }

// Lookup finds out whether a path has a value. A path that this agent may not read is known to be absent if nobody has written it, or
// if the agent has its delete.
func (n *Snapshot) Lookup(path string) (Lookup, error) {
	slots, err := n.slots(n.s.network.PathKey(path))
	if err != nil {
		return Lookup{}, n.corrupt(path, err)
	}
	var failed error
	rules := n.lookupRules(&failed)
	latest := view.Latest(slots, rules)
	l := Lookup{path: path, unknown: rules.WhyNotShown(latest)}
	if latest == nil || failed != nil {
		return l, failed
	}
	l.version = latest.Version
	ended, err := n.ended(latest)
	if ended && l.unknown == NotReadable {
		l.unknown = Known
	}
	l.present = !ended
	return l, err
}

// lookupRules is viewRules for view.Latest.
func (n *Snapshot) lookupRules(failed *error) *view.Rules {
	rules := n.viewRules(failed)
	nobodyHas := n.s.loop.Unobtainable(n.policy)
	rules.Unobtainable = func(s *view.Slot) bool { return n.lost(s) || nobodyHas(s) }
	rules.Unsynced = n.unsynced
	return rules
}

// lost reports whether a version was given up, and its author is retired. Readers and backups do without it.
func (n *Snapshot) lost(s *view.Slot) bool {
	if s.Holds() || n.policy.Live(s.Author) {
		return false
	}
	_, givenUp := n.s.loop.Wants.GivenUp(s.PathKey(), s.Version)
	return givenUp
}

// ended reports whether a slot is known to be a delete, or to have expired.
func (n *Snapshot) ended(s *view.Slot) (bool, error) {
	if !s.Has() {
		return false, nil
	}
	err := s.Load(n.read)
	if errors.Is(err, ErrCorrupt) {
		return false, nil // a damaged entry counts as a value
	}
	return err == nil && !s.Visible(n.now), err
}

// settled reports whether this agent waits for no value.
func (s *Store) settled() bool { return s.loop.Wants.Empty() && s.loop.Stats().Unready == 0 }
