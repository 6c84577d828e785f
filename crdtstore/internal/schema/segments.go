package schema

import (
	"fmt"

	"syncagent/crdtstore/disk"
)

// Segment is row l. Invariant: Live <= Size.
type Segment struct {
	Size      uint32 // of the file
	Live      uint32 // bytes that slots use
	Withdrawn bool   // this agent may no longer read some of the others
}

// Encode returns the value of the row.
func (g Segment) Encode() []byte {
	withdrawn := byte(0)
	if g.Withdrawn {
		withdrawn = 1
	}
	return append(be.AppendUint32(be.AppendUint32(nil, g.Size), g.Live), withdrawn)
}

// DecodeSegment reads the value of a row l.
func DecodeSegment(b []byte) (Segment, error) {
	if len(b) != 9 || be.Uint32(b[4:]) > be.Uint32(b) {
		return Segment{}, fmt.Errorf("%w: segment row", disk.ErrCorrupt)
	}
	return Segment{Size: be.Uint32(b), Live: be.Uint32(b[4:]), Withdrawn: b[8] != 0}, nil
}

// EachSegment calls fn for all rows l, until it fails.
func EachSegment(v disk.View, fn func(number uint64, g Segment) error) error {
	return v.Scan([]byte{'l'}, nil, false, func(k, value []byte) (bool, error) {
		g, err := DecodeSegment(value)
		if err != nil || len(k) != 9 {
			return false, fmt.Errorf("%w: segment row", disk.ErrCorrupt)
		}
		return true, fn(be.Uint64(k[1:]), g)
	})
}
