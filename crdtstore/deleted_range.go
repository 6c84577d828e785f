package crdtstore

import (
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/record"
)

// DeletedBetween is Deleted for the paths from first to last, in the order of their bytes. The bounds count, and need not be valid
// paths. It leaves out the paths of rollouts.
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
	return n.eachOf(scan, n.gone, n.findShown, n.deletion, fn)
}
