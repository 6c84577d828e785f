package crdtstore

import (
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// LastWriteBy returns the newest version that an author has written at a path, whether or not it is shown; zero if this agent knows of
// none. Void says that the policy does not allow it, and deletes that it is known to be a delete.
func (n *Snapshot) LastWriteBy(author record.PublicKey, path string) (v record.Version, void, deletes bool, err error) {
	key := n.s.network.PathKey(path)
	err = n.scanSlots(key[:], nil, true, func(_ []byte, s *view.Slot) (more bool, err error) {
		if s.Author != author || s.IsVoid() {
			return true, nil
		}
		v = s.Version
		void = !n.policy.Allowed(s.Author, s.Tags, s.Version)
		deletes = s.Known && s.Kind == record.KindDelete
		return false, nil
	})
	return v, void, deletes, err
}
