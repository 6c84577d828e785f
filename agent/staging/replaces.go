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
	switch {
	case item.Reload, err != nil, below.Size < 0, below.Damaged:
		return false
	case below.Deleted:
		return below.Expires.IsZero()
	case !sameBytes(&below, item):
		return true
	case below.Mode == item.Mode:
		return false
	}
	// Two stored modes can give a file the same one, so the mirror may have the version below. Only the way back repeats anything.
	earlier, err := n.Before(item.Path, below.Version)
	return err == nil && earlier.Size >= 0 && !earlier.Deleted && earlier.Mode == item.Mode && sameBytes(&earlier, item)
}

func sameBytes(a, b *crdtstore.Item) bool {
	return bytes.Equal(a.Value, b.Value) && slices.Equal(a.Chunks, b.Chunks)
}
