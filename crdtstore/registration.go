package crdtstore

import (
	"errors"
	"slices"

	"syncagent/acl"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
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
func (n *Snapshot) isRegistration(s *view.Slot) bool {
	if !s.Has() {
		return false
	}
	c, err := s.Read(n.read)
	return err == nil && c.IsRegistration()
}

// endedRegistrations returns the authors whose registration at a path ends with next: they lose their place, and may no longer write there.
// The newest version of an author decides. Nothing of such an author is lost there, or needs to be kept. The highest slot comes first.
func (n *Snapshot) endedRegistrations(slots []*view.Slot, next *acl.Policy) (authors []record.PublicKey) {
	var seen []record.PublicKey
	for _, s := range slots {
		if s.State == view.Void || slices.Contains(seen, s.Author) {
			continue
		}
		seen = append(seen, s.Author)
		if n.policy.LosesPlace(s.Author, next) && !next.MayWrite(s.Author, s.Tags) && n.isRegistration(s) {
			authors = append(authors, s.Author)
		}
	}
	return authors
}
