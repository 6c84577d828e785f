package crdtstore

import (
	"io"
)

// unreadableValue stands for a value that is listed and cannot be read.
const unreadableValue = "unreadable"

// values returns what a user of the host reads, by path.
func (n *simNode) values() map[string]string { return n.valuesOf(n.store) }

func (n *simNode) valuesOf(s *Store) map[string]string {
	snap, err := s.Snapshot()
	if err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	defer snap.Close()
	values := map[string]string{}
	err = snap.List("/", true, func(i Item) error {
		r := s.Content(&i)
		value, err := io.ReadAll(r)
		values[i.Path] = string(value)
		if err != nil {
			values[i.Path] = unreadableValue
		}
		return r.Close()
	})
	if err != nil {
		n.sim.failf("%s: list: %v", n.name, err)
	}
	return values
}

func (n *simNode) checkCopies() {}
