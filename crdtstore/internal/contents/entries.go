// Package contents reads the entry of a slot wherever it lies: in the slot's row, or in a segment. A segment is a file with the
// entries of large writes, and never changes:
//
//	segment = (size(u32) entry)*
//
// All calls wait for the disk. Unless a function says otherwise, the caller checks the bytes against the ID of the entry.
//
// Segments exist because badger would write each value several times. When less than half of one is in use, the agent moves the
// rest and removes the file. When a host loses a read right, it at once rewrites the segments that held those values. badger keeps
// deleted bytes in its files, so the next start rewrites these.
package contents

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// SegmentRef names the file of a segment. No chunk has such a path key, which is a hash.
func SegmentRef(number uint64) (ref chunks.Ref) {
	binary.BigEndian.PutUint64(ref.ID[:], number)
	return ref
}

// ReadAt returns the bytes at a place, unchecked.
func ReadAt(files *chunks.Store, at view.Place) ([]byte, error) {
	data := make([]byte, at.Size)
	_, err := files.ReadAt(SegmentRef(at.Segment), data, int64(at.At))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) || errors.Is(err, syscall.EIO) {
		return nil, fmt.Errorf("%w: segment %s in data_dir/chunks: %w", disk.ErrCorrupt, SegmentRef(at.Segment).ID, err)
	}
	return data, err
}

// Reader returns what reads the entries that do not lie in the rows of their slots.
func Reader(files *chunks.Store, v disk.View) view.Reader {
	return func(sl *view.Slot) ([]byte, error) {
		if sl.At.Segment == 0 {
			return schema.Get(v, schema.EntryKey(sl.Entry))
		}
		return ReadAt(files, sl.At)
	}
}

// LoadSlot reads a slot and parses its entry. It returns nil if there is no such slot.
func LoadSlot(files *chunks.Store, v disk.View, key record.Tag, version record.Version) (*view.Slot, error) {
	sl, err := schema.ReadSlot(v, key, version)
	if err != nil || sl == nil {
		return nil, err
	}
	return sl, sl.Load(Reader(files, v))
}
