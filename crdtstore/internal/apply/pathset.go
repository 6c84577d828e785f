package apply

import (
	"encoding/binary"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/record"
)

// pathSet knows which paths have slots, so that a put to a new path reads nothing: to look for rows that are not there
// is the most expensive read of the store. It holds 8 bytes of each path key in memory, some 15 MB for a million paths.
// If two paths share these bytes, that costs one needless read.
//
// A start fills it in the background. Until then every path may have slots.
type pathSet struct {
	known   map[uint64]struct{} // nil until filled
	pending []uint64            // added before it was filled
	filled  chan map[uint64]struct{}
}

func newPathSet() *pathSet { return &pathSet{filled: make(chan map[uint64]struct{}, 1)} }

// fill reads all path keys from a view and hands them over. It runs beside the apply loop.
func (x *pathSet) fill(v disk.View, stop <-chan struct{}) error {
	defer v.Close()
	known := make(map[uint64]struct{})
	n := 0
	err := v.Scan([]byte{'s'}, nil, false, func(k, _ []byte) (bool, error) {
		known[binary.BigEndian.Uint64(k[1:])] = struct{}{}
		n++
		if n%1024 == 0 {
			select {
			case <-stop:
				return false, nil
			default:
			}
		}
		return true, nil
	})
	if err == nil {
		x.filled <- known
	}
	return err
}

func (x *pathSet) add(path record.Tag) {
	h := binary.BigEndian.Uint64(path[:])
	if x.known == nil {
		x.pending = append(x.pending, h)
		return
	}
	x.known[h] = struct{}{}
}

// isNew reports whether the path certainly has no slots.
func (x *pathSet) isNew(path record.Tag) bool {
	if x.known == nil {
		select {
		case x.known = <-x.filled:
			for _, h := range x.pending {
				x.known[h] = struct{}{}
			}
			x.pending = nil
		default:
			return false
		}
	}
	_, ok := x.known[binary.BigEndian.Uint64(path[:])]
	return !ok
}
