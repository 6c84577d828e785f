package schema

import (
	"fmt"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
)

// LatePath has the rows d of one path.
type LatePath struct {
	Path    string
	Arrived map[record.Version]int64 // Unix milliseconds
}

// ScanLate calls fn for each path at or below a prefix that has rows d.
func ScanLate(v disk.View, prefix string, fn func(LatePath) (more bool, err error)) error {
	var p LatePath
	flush := func() (more bool, err error) {
		whole := p
		p = LatePath{}
		if whole.Path == "" || !record.Covers(prefix, whole.Path) {
			return true, nil
		}
		return fn(whole)
	}
	err := v.Scan(Key('d', []byte(prefix)), nil, false, func(k, value []byte) (bool, error) {
		end := len(k) - record.VersionSize
		if end < 3 || len(value) != 8 {
			return false, fmt.Errorf("%w: row of a late version", disk.ErrCorrupt)
		}
		if path := string(k[1 : end-1]); path != p.Path {
			if more, err := flush(); err != nil || !more {
				return false, err
			}
			p = LatePath{Path: path, Arrived: map[record.Version]int64{}}
		}
		version, err := record.VersionFrom(k[end:])
		p.Arrived[version] = int64(be.Uint64(value))
		return true, err
	})
	if err == nil {
		_, err = flush()
	}
	return err
}

// MadeAfter returns the date after which all own writes were made in this store, in Unix milliseconds. Earlier ones may have come from
// a backup or from other agents, in any order, so the store cannot tell what their author had seen.
func MadeAfter(v disk.View) (ms int64, err error) {
	for _, key := range [][]byte{BornKey, ReturnedKey} {
		value, _, err := v.Get(key)
		if err != nil {
			return 0, err
		}
		if len(value) == 8 {
			ms = max(ms, int64(be.Uint64(value)))
		}
	}
	return ms, nil
}
