package crdtstore

import (
	"bytes"
	"cmp"
	"slices"

	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

const (
	firstWindow = 1 << 8  // rows; a caller may need only a few
	largeWindow = 1 << 14 // rows
	windowBytes = 4 << 20 // of values
)

// listed is a path of a list, with what the list has of it when that was read.
type listed struct {
	path  string
	shown schema.Shown
	key   record.Tag
	slot  *view.Slot // that the path shows; nil: none, or not found yet
	then  *view.Slot // that it showed at the time that Changed is asked for
	gone  bool       // nobody can tell here what it showed then
	found bool
	read  bool
	item  *Item // nil: nothing

	replaced *view.Slot // for Changed: the nearest held version below slot, of any author; nil: none
	renewed  bool       // for Changed: slot continues a run of renewals, or the moment lies inside one
	thinned  bool       // for Changed: that run may have lost a version that was live at the moment
}

func (l *listed) place() (p view.Place) {
	if l.slot != nil {
		p = l.slot.At
	}
	return p
}

// each calls fn with what load returns for the rows below prefix that want selects, in the order of their paths.
//
// On the disk, slots lie by the hash of their paths, and entries as they came. In a large store it costs several times as much to find
// one after the other anywhere than to find many in the order of the disk. So many are read at a time, as long as they are small: first
// find reads the slots, then load the entries.
func (n *Snapshot) each(prefix string, want func(path string, shown schema.Shown) bool, find func(*listed) error, load func(*listed) (*Item, error), fn func(Item) error) error {
	return n.eachOf(func(row rowFunc) error { return n.scan(prefix, row) }, want, find, load, fn)
}

// rowFunc takes one view row.
type rowFunc func(path string, shown schema.Shown) error

// eachOf is each for the rows of any scan.
func (n *Snapshot) eachOf(scan func(rowFunc) error, want func(path string, shown schema.Shown) bool, find func(*listed) error, load func(*listed) (*Item, error), fn func(Item) error) error {
	n.near = &contents.Frames{Files: n.s.chunks}
	defer func() { n.near = nil }()
	var window []*listed
	held := 0 // bytes
	ensureFound := func(l *listed) error {
		if l.found {
			return nil
		}
		l.found = true
		err := find(l)
		for _, s := range []*view.Slot{l.slot, l.then} {
			if s != nil {
				held += len(s.Data)
			}
		}
		return err
	}
	ensureRead := func(l *listed) error {
		err := ensureFound(l)
		if err != nil || l.read {
			return err
		}
		l.read = true
		l.item, err = load(l)
		l.slot, l.then = nil, nil
		if l.item != nil {
			held += len(l.item.Value)
		}
		return err
	}
	inOrder := func(order func(a, b *listed) int, ensure func(*listed) error) error {
		for _, l := range slices.SortedFunc(slices.Values(window), order) {
			if held > windowBytes {
				break
			}
			if err := ensure(l); err != nil {
				return err
			}
		}
		return nil
	}
	pass := func() error {
		held = 0
		err := inOrder(func(a, b *listed) int { return bytes.Compare(a.key[:], b.key[:]) }, ensureFound)
		if err == nil {
			err = inOrder(func(a, b *listed) int {
				x, y := a.place(), b.place()
				return cmp.Or(cmp.Compare(x.Segment, y.Segment), cmp.Compare(x.At, y.At))
			}, ensureRead)
		}
		if err != nil {
			return err
		}
		for i, l := range window {
			if err := ensureRead(l); err != nil {
				return err
			}
			window[i] = nil // its value may be large
			if l.item != nil {
				if err := fn(*l.item); err != nil {
					return err
				}
			}
		}
		window = window[:0]
		return nil
	}
	size := firstWindow
	err := scan(func(path string, shown schema.Shown) error {
		if !want(path, shown) {
			return nil
		}
		window = append(window, &listed{path: path, shown: shown, key: n.s.network.PathKey(path)})
		if len(window) < size {
			return nil
		}
		size = min(2*size, largeWindow)
		return pass()
	})
	if err != nil {
		return err
	}
	return pass()
}

// findShown finds what a path of a list shows.
func (n *Snapshot) findShown(l *listed) (err error) {
	l.slot, err = n.slot(l.path, l.shown)
	return err
}
