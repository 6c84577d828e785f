package view

import (
	"fmt"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
)

// A slot is Lost if its path shows it and its entry is damaged. The path must not fall back: the version below may be a value that
// was deleted. So the slot counts as held, and its entry is wanted. In place of the entry its row has what is still known:
//
//	lost = segment(u64) at(u32) size(u32) kind(u8) path
//
// The place stays, since a file that is missing may be put back. It is zero if the entry lay in a row. The path is empty if unknown.

// Lose makes the slot Lost. Visible is false if the entry is known to be a delete, or to have expired.
func (s *Slot) Lose(path string, visible bool) {
	if !s.InSegment() {
		s.At = Place{}
	}
	s.Unchunk()
	s.Describe(&record.Entry{Path: path, Kind: record.KindDelete})
	if visible {
		s.Kind = record.KindPut
	}
	s.State, s.Data, s.Damaged, s.Changed = Lost, nil, false, true
}

// InSegment reports whether the slot takes up a place in a segment.
func (s *Slot) InSegment() bool {
	return (s.State == Elsewhere || s.State == Lost) && s.At.Segment != 0
}

func (s *Slot) encodeLost() []byte {
	b := make([]byte, placeSize, placeSize+1+len(s.Path))
	s.At.append(b[:0])
	return append(append(b, byte(s.Kind)), s.Path...)
}

func (s *Slot) decodeLost() error {
	b := s.Data
	if len(b) <= placeSize {
		return fmt.Errorf("%w: row of a lost slot", disk.ErrCorrupt)
	}
	s.At, s.Data = placeFrom(b[:placeSize]), nil
	s.Describe(&record.Entry{Kind: record.Kind(b[placeSize]), Path: string(b[placeSize+1:])})
	return nil
}
