package crdtstore

import (
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// DeletedBetween is Deleted for the paths from first to last, in the order of their bytes. The bounds count, and need not be valid
// paths. It leaves out the paths of rollouts, and its items may lack their Mode.
func (n *Snapshot) DeletedBetween(first, last string, fn func(Item) error) error {
	scan := func(row rowFunc) error {
		return n.view.Scan(schema.ShownKey("/"), schema.ShownKey(max(first, "/")), false, func(k, value []byte) (bool, error) {
			path := string(k[1:])
			if path > last {
				return false, nil
			}
			shown, err := schema.DecodeShown(value)
			if err != nil || record.HiddenBelow("/", path) {
				return true, err
			}
			return true, row(path, shown)
		})
	}
	return n.eachOf(scan, n.gone, n.findShown, n.bareDeletion, fn)
}

// bareDeletion is deletion without reading a segment. The turn that hides an expired value moves its stub into the slot's row, so an
// entry in a segment that shows nothing is a delete.
func (n *Snapshot) bareDeletion(l *listed) (*Item, error) {
	if n.judge || l.slot.State != view.Elsewhere {
		return n.deletion(l)
	}
	return &Item{Path: l.path, Version: l.slot.Version, Author: l.slot.Author, Entry: l.slot.Entry, Deleted: true}, nil
}
