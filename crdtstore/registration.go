package crdtstore

import (
	"errors"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
)

// OwnValue returns the value that wins a path if this agent has written it, and otherwise nil. The agent need not be able to read the
// path. Registration says whether it was written as one.
func (n *Snapshot) OwnValue(path string) (value *Item, registration bool, err error) {
	slots, err := n.slots(n.s.network.PathKey(path))
	if err != nil {
		return nil, false, err
	}
	var failed error
	winner := winnerOf(slots, n.viewRules(&failed))
	if winner == nil || winner.Author != n.s.self || !winner.Holds() {
		return nil, false, failed
	}
	item, err := n.itemOf(path, winner, true)
	if err != nil || item.Deleted {
		return nil, false, errors.Join(err, failed)
	}
	return &item, n.isRegistration(winner), failed
}

// isRegistration reports whether a slot is known to be the value or the delete of a registration.
func (n *Snapshot) isRegistration(s *view.Slot) bool { return s.IsRegistration(n.read) }

// Registered reports whether the value of a path is a registration. Without a value, the last one counts that this agent still holds,
// even if it has expired or is void.
func (n *Snapshot) Registered(path string) (bool, error) {
	slots, err := n.slots(n.s.network.PathKey(path))
	if err != nil {
		return false, n.corrupt(path, err)
	}
	var failed error
	if winner := winnerOf(slots, n.viewRules(&failed)); winner != nil && n.mayBeValue(winner) {
		return n.isRegistration(winner), failed
	}
	for _, s := range slots {
		if !s.Has() {
			continue
		}
		c, err := s.Read(n.read)
		if err == nil && (c.IsRegistration() || c.Kind != record.KindDelete) {
			return c.IsRegistration(), failed
		}
	}
	return false, failed
}

// AuthorRemoved reports whether a version must not outlast its author in a file, and the author has left, see hasLeft. The first
// holds for a registration, a value with a TTL and a void one. If the store has dropped the version, the last value of the path stands for it.
func (n *Snapshot) AuthorRemoved(path string, v record.Version) (bool, error) {
	k := n.s.network.PathKey(path)
	s, err := schema.ReadSlot(n.view, k, v)
	if err != nil || (s != nil && n.policy.MayWrite(s.Author, s.Tags)) {
		return false, err
	}
	err = n.scanSlots(k[:], nil, true, func(_ []byte, last *view.Slot) (bool, error) {
		other := s != nil && last.Author != s.Author
		if other || !last.Has() || last.Load(n.read) != nil || last.Kind == record.KindDelete {
			return true, nil //nolint:nilerr // an earlier version may be intact
		}
		s = last
		return false, nil
	})
	if err != nil || s == nil || n.policy.MayWrite(s.Author, s.Tags) || !n.hasLeft(s.Author, path) {
		return false, err
	}
	return s.HasTTL() || n.isRegistration(s) || !n.policy.Allowed(s.Author, s.Tags, s.Version), nil
}

// hasLeft reports whether a host that may not write a path is retired or revoked, or outside a group that writes there. A host that only
// has a new name or key, or whose rule is gone, is as healthy as it was.
func (n *Snapshot) hasLeft(host record.PublicKey, path string) bool {
	if next, replaced := n.policy.Successor(host); replaced && n.policy.MayWritePath(next, path) {
		return false
	}
	if !n.policy.Live(host) {
		return true
	}
	groupWrites := false
	for _, r := range n.policy.File().Rules {
		if r.Op&acl.Write == 0 || r.Path == "/" || !selfpath.Overlap(r.Path, path) {
			continue
		}
		if selfpath.In(r.Path) && n.policy.MayWritePath(host, selfpath.Expand(r.Path, n.policy.Alias(host))) {
			return false
		}
		groupWrites = groupWrites || strings.HasPrefix(r.Subject, "@")
	}
	return groupWrites
}

// markRegistered sets Registration in an earlier state of a path, which may be nil, if the path belongs to a registration.
func (n *Snapshot) markRegistered(then *Item) (*Item, error) {
	if then == nil || then.Registration {
		return then, nil
	}
	var err error
	then.Registration, err = n.Registered(then.Path)
	return then, err
}

// endsWith reports whether next would end a registration in this slot: its author loses its place, and may no longer write there. A
// retired host has lost it already, but its revocation must not keep what the retirement has missed.
func (n *Snapshot) endsWith(s *view.Slot, next *acl.Policy) bool {
	revokes := next.Revoked(s.Author) && !n.policy.Revoked(s.Author)
	return (revokes || n.policy.LosesPlace(s.Author, next)) && !next.MayWrite(s.Author, s.Tags)
}

// mayHideRegistration reports whether a slot, which may be nil, could be a registration that ends with next, and that this agent may not read.
func (n *Snapshot) mayHideRegistration(s *view.Slot, next *acl.Policy) bool {
	if s == nil || s.Has() || n.policy.MayRead(n.s.self, s.Tags) {
		return false
	}
	isHost := n.policy.Member(s.Author) || !n.policy.Live(s.Author)
	return isHost && n.endsWith(s, next) && !slices.Contains(s.Tags, n.s.network.PathKey("/.sys"))
}

// endedRegistrations returns the authors whose registration at a path ends with next. The newest version of an author decides.
// Nothing of such an author is lost there, or needs to be kept. The highest slot comes first.
func (n *Snapshot) endedRegistrations(slots []*view.Slot, next *acl.Policy) (authors []record.PublicKey) {
	var seen []record.PublicKey
	for _, s := range slots {
		if s.State == view.Void || slices.Contains(seen, s.Author) {
			continue
		}
		seen = append(seen, s.Author)
		if n.endsWith(s, next) && n.isRegistration(s) {
			authors = append(authors, s.Author)
		}
	}
	return authors
}
