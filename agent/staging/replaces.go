package staging

import (
	"bytes"
	"slices"

	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Version implements kv.Snapshot.
func (n *View) Version(path string, v record.Version) (crdtstore.Item, error) {
	item, err := n.snapshot.Version(path, v)
	item.Repeats = err == nil && n.replacesOther(&item)
	return item, err
}

// replacesOther reports whether the version below an item, which has its value, is known to differ from it. A mirror whose file has
// that value already has then never taken the version below, as after a stopped change and its undo, and has nothing to reload.
func (n *View) replacesOther(item *crdtstore.Item) bool {
	below, err := n.Before(item.Path, item.Version)
	if err != nil || below.Size < 0 || below.Damaged {
		return false
	}
	if below.Deleted {
		return below.Expires.IsZero()
	}
	return below.Mode != item.Mode || !bytes.Equal(below.Value, item.Value) || !slices.Equal(below.Chunks, item.Chunks)
}
