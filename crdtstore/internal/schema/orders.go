package schema

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// Row i is an order that this agent has accepted. It repeats the items, so the acceptance outlasts the order's block and its signer's key.
//
//	accepted = hlc(u64) author[32] item*

// AcceptedKey names row i.
func AcceptedKey(write record.ID) []byte { return Key('i', write[:]) }

// EncodeAccepted returns the value of row i.
func EncodeAccepted(o erasure.Order) []byte {
	return erasure.AppendItems(append(U64(uint64(o.At)), o.Author[:]...), o.Items)
}

// ReadAccepted returns the accepted orders, the oldest first.
func ReadAccepted(v disk.View) (orders []erasure.Order, err error) {
	const head = 8 + len(record.PublicKey{})
	err = v.Scan([]byte{'i'}, nil, false, func(k, value []byte) (bool, error) {
		items, err := erasure.ParseItems(value[min(head, len(value)):])
		if err != nil || len(items) == 0 || len(k) != 1+len(record.ID{}) {
			return false, fmt.Errorf("%w: row of an erasure", disk.ErrCorrupt)
		}
		orders = append(orders, erasure.Order{ID: record.ID(k[1:]), At: record.HLC(be.Uint64(value)), Author: record.PublicKey(value[8:]), Items: items})
		return true, nil
	})
	slices.SortStableFunc(orders, func(a, b erasure.Order) int { return cmp.Compare(a.At, b.At) })
	return orders, err
}

// ErasureLookup tells which slots of one view are erased. A covered slot lingers for as long as the view row of its path names it, so
// that needs no record of its own, and no crash can put the two at odds.
type ErasureLookup struct {
	Items *erasure.Set
	View  disk.View
	Read  view.Reader

	path  record.Tag     // of the last view row that was read
	shown record.Version // by that row
}

// Note sets Erased or Lingers if an item covers the slot. It reads nothing otherwise.
func (e *ErasureLookup) Note(s *view.Slot) error {
	if !e.Items.Covers(s.PathKey(), s.Version) {
		return nil
	}
	shown, err := e.mayBeShown(s)
	s.Lingers, s.Erased = shown, !shown
	return err
}

func (e *ErasureLookup) mayBeShown(s *view.Slot) (bool, error) {
	if !s.Has() {
		return false, nil
	}
	if e.path != s.PathKey() {
		if err := s.Load(e.Read); err != nil && !errors.Is(err, disk.ErrCorrupt) {
			return false, err
		}
		if s.Path == "" { // the entry is damaged, and the turn that forgets it finds the view row
			return true, nil
		}
		row, _, err := ReadShown(e.View, s.Path)
		if err != nil {
			return false, err
		}
		e.path, e.shown = s.PathKey(), row.Version
	}
	return s.Version == e.shown, nil
}
