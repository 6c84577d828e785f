package crdtstore

import (
	"syncagent/crdtstore/internal/view"
	"syncagent/crdtstore/record"
)

// AuthorsWrite is the newest version that one author has written at a path.
type AuthorsWrite struct {
	Version record.Version // zero: this agent knows of none
	Void    bool           // the policy does not allow it
	Deletes bool           // it is known to be a delete
}

// LastWriteBy returns the newest version that an author has written at a path, whether or not it is shown.
func (n *Snapshot) LastWriteBy(author record.PublicKey, path string) (w AuthorsWrite, err error) {
	key := n.s.network.PathKey(path)
	err = n.scanSlots(key[:], nil, true, func(_ []byte, s *view.Slot) (more bool, err error) {
		if s.Author != author || s.IsVoid() {
			return true, nil
		}
		w = AuthorsWrite{Version: s.Version, Void: !n.policy.Allowed(s.Author, s.Tags, s.Version), Deletes: s.Known && s.Kind == record.KindDelete}
		return false, nil
	})
	return w, err
}
