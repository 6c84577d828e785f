package schema

import (
	"fmt"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// ReadSlot returns the slot with a version, or nil if it is not held.
func ReadSlot(v disk.View, path record.Tag, version record.Version) (*view.Slot, error) {
	value, ok, err := v.Get(SlotKey(path, version))
	if err != nil || !ok {
		return nil, err
	}
	return view.Decode(path, version, value)
}

// NeedSlot is ReadSlot for a slot that must be there.
func NeedSlot(v disk.View, path record.Tag, version record.Version) (*view.Slot, error) {
	s, err := ReadSlot(v, path, version)
	if err == nil && s == nil {
		return nil, fmt.Errorf("%w: a slot is missing", disk.ErrCorrupt)
	}
	return s, err
}

// SlotOf reads a row s. Data shares memory with value.
func SlotOf(k, value []byte) (*view.Slot, error) {
	path, version, ok := ParseSlotKey(k)
	if !ok {
		return nil, fmt.Errorf("%w: slot key", disk.ErrCorrupt)
	}
	return view.Decode(path, version, value)
}

// ParseSlotKey splits the key of a row s.
func ParseSlotKey(k []byte) (path record.Tag, v record.Version, ok bool) {
	if len(k) != 1+16+record.VersionSize {
		return path, v, false
	}
	copy(path[:], k[1:])
	v, err := record.VersionFrom(k[17:])
	return path, v, err == nil
}

// Shown is the value of row v.
type Shown struct {
	Version record.Version
	Visible bool // false: deleted or expired
}

// Encode returns the value of the row.
func (r Shown) Encode() []byte {
	b := r.Version.Append(make([]byte, 0, record.VersionSize+1))
	if r.Visible {
		return append(b, 1)
	}
	return append(b, 0)
}

// ReadShown reads the row v of a path. Without one, it returns the zero value and false.
func ReadShown(v disk.View, path string) (row Shown, ok bool, err error) {
	value, ok, err := v.Get(ShownKey(path))
	if err != nil || !ok {
		return row, false, err
	}
	row, err = DecodeShown(value)
	return row, err == nil, err
}

// DecodeShown reads a row v.
func DecodeShown(b []byte) (r Shown, err error) {
	if len(b) != record.VersionSize+1 {
		return r, fmt.Errorf("%w: view row", disk.ErrCorrupt)
	}
	r.Visible = b[record.VersionSize] == 1
	r.Version, err = record.VersionFrom(b[:record.VersionSize])
	return r, err
}

// EachShown calls fn for all rows v, until it fails. The path is valid during the call only.
func EachShown(v disk.View, fn func(path []byte, row Shown) error) error {
	return v.Scan([]byte{'v'}, nil, false, func(k, value []byte) (bool, error) {
		row, err := DecodeShown(value)
		if err != nil {
			return false, err
		}
		return true, fn(k[1:], row)
	})
}

// ScanSlots calls fn for the slots whose path keys begin with some bytes, from a row on; see disk.View.Scan. The key and the Data
// of a slot are valid during the call only.
func ScanSlots(v disk.View, paths, start []byte, down bool, fn func(key []byte, s *view.Slot) (more bool, err error)) error {
	return v.Scan(Key('s', paths), start, down, func(k, value []byte) (bool, error) {
		s, err := SlotOf(k, value)
		if err != nil {
			return false, err
		}
		return fn(k, s)
	})
}
