package crdtstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// Snapshot is one state of the view: everything read through it belongs together. It must be closed soon, since it
// keeps the store from dropping old rows. Not safe for concurrent use.
type Snapshot struct {
	s        *Store
	view     disk.View
	counters schema.Counters
	reported uint64 // number of the change feed up to which watches may report: that of counters, or the one before
	policy   *acl.Policy
	erasures *erasure.Set
	judge    bool // the rows are being judged again, after a change of policy or a reset of the clock: do not rely on them
	synced   bool // what it shows is known to survive a power cut
	settled  bool // nothing was missing when it was taken
	unsynced bool // the first sync had not ended
	now      int64
	peak     int64            // the highest agent time so far
	near     *contents.Frames // of a list, whose entries lie near each other; nil: there is none
}

// Snapshot returns the present state.
func (s *Store) Snapshot() (*Snapshot, error) {
	reported := s.loop.Reported()
	settled := s.settled()
	unsynced := s.Unsynced()
	// The view comes before the policy, so that no row is judged by an older one than its own.
	v := s.kv.View()
	now, peak := s.clock.Read()
	n := &Snapshot{s: s, view: v, now: now, peak: peak, settled: settled && s.settled(), unsynced: unsynced}
	n.erasures = s.loop.Erasures() // after the view, so that it explains every slot that an erasure has made void
	f := s.loop.InForce()
	if f != nil {
		n.policy = f.Policy
	}
	var err error
	n.counters, err = schema.ReadCounters(v)
	if err != nil {
		v.Close()
		return nil, err
	}
	n.reported = n.counters.Feed
	if reported < n.reported {
		n.reported-- // the last turn may not be concluded, and bring a policy that is not in force
	}
	n.judge = n.counters.Judging()
	if f != nil && f.Generation != n.counters.Generation {
		n.judge = true // the view is older than the policy
	}
	return n, nil
}

// Close ends the snapshot.
func (n *Snapshot) Close() { n.view.Close() }

// Cursor returns the snapshot's place in the change feed. A watch since this cursor reports what came after the
// snapshot, and perhaps the last change before it again.
func (n *Snapshot) Cursor() string { return n.s.cursor(n.reported, n.runOf(n.reported)) }

// Number returns the number of changes of the view so far, for WatchOptions.Reached.
func (n *Snapshot) Number() uint64 { return n.counters.Feed }

func (n *Snapshot) runOf(number uint64) uint64 {
	raw, ok, err := n.view.Get(schema.FeedKey(number))
	if err != nil || !ok || len(raw) < 8 {
		return 0
	}
	return binary.BigEndian.Uint64(raw)
}

// Get reads what one path shows. It fails with ErrNotFound, or ErrCorrupt if what is stored does not have its hash. A path that shows
// nothing may still have a value on other hosts: ask Lookup before you act on that.
func (n *Snapshot) Get(path string, value bool) (Item, error) {
	shown, ok, err := schema.ReadShown(n.view, path)
	if err != nil {
		return Item{}, err
	}
	if !ok {
		return Item{}, fmt.Errorf("%s: %w", path, ErrNotFound)
	}
	item, err := intact(n.item(path, shown, value))
	if err == nil && item.Deleted {
		return Item{}, fmt.Errorf("%s: %w", path, ErrNotFound)
	}
	return item, err
}

// item reads what a path shows.
func (n *Snapshot) item(path string, shown schema.Shown, value bool) (Item, error) {
	s, err := n.slot(path, shown)
	if err != nil {
		return Item{}, err
	}
	return n.itemOf(path, s, value)
}

// slot reads the slot that a path shows, or, while the rows are being judged again, the one that it should show. It may be nil.
func (n *Snapshot) slot(path string, shown schema.Shown) (*view.Slot, error) {
	k := n.s.network.PathKey(path)
	s, err := schema.NeedSlot(n.view, k, shown.Version)
	if err != nil {
		return nil, n.corrupt(path, err)
	}
	if n.judge && !(n.may(s) && n.rules().Due(s.Version)) {
		return n.next(k)
	}
	return s, nil
}

func (n *Snapshot) may(s *view.Slot) bool {
	return n.policy.MayRead(n.s.self, s.Tags) && n.policy.Allowed(s.Author, s.Tags, s.Version)
}

// next finds what a path shows by the policy in force, whatever its rows say.
func (n *Snapshot) next(k record.Tag) (*view.Slot, error) {
	slots, err := n.slots(k)
	if err != nil {
		return nil, err
	}
	var failed error
	return view.Resolve(slots, n.viewRules(&failed)).Shown, failed
}

// viewRules returns all that the view depends on. Errors go to failed.
func (n *Snapshot) viewRules(failed *error) *view.Rules {
	r := n.rules()
	r.Ready = func(id record.ID) bool {
		_, waits, err := n.view.Get(schema.UnreadyKey(id))
		if err != nil {
			*failed = err
		}
		return !waits
	}
	return r
}

// slots reads all slots of a path, highest first.
func (n *Snapshot) slots(k record.Tag) ([]*view.Slot, error) {
	var slots []*view.Slot
	err := n.scanSlots(k[:], nil, true, func(_ []byte, s *view.Slot) (bool, error) {
		s.Data = bytes.Clone(s.Data)
		slots = append(slots, s)
		return true, nil
	})
	return slots, err
}

// scanSlots is schema.ScanSlots for readers: an erased slot is void at once, although its row may say so only later.
func (n *Snapshot) scanSlots(paths, start []byte, down bool, fn func(key []byte, s *view.Slot) (more bool, err error)) error {
	if n.erasures == nil {
		return schema.ScanSlots(n.view, paths, start, down, fn)
	}
	erased := n.lookupOf(n.erasures)
	return schema.ScanSlots(n.view, paths, start, down, func(key []byte, s *view.Slot) (bool, error) {
		if err := hideErased(&erased, s); err != nil {
			return false, err
		}
		return fn(key, s)
	})
}

// readSlot is the same for schema.ReadSlot.
func (n *Snapshot) readSlot(k record.Tag, v record.Version) (*view.Slot, error) {
	s, err := schema.ReadSlot(n.view, k, v)
	if err != nil || s == nil || !n.erasures.Covers(k, v) {
		return s, err
	}
	erased := n.lookupOf(n.erasures)
	return s, hideErased(&erased, s)
}

func (n *Snapshot) lookupOf(items *erasure.Set) schema.ErasureLookup {
	return schema.ErasureLookup{Items: items, View: n.view, Read: contents.Reader(n.s.chunks, n.view)}
}

func hideErased(erased *schema.ErasureLookup, s *view.Slot) error {
	err := erased.Note(s)
	if s.Erased {
		s.Drop()
		s.State = view.Void
	}
	return err
}

// rules returns what the view depends on, without readiness.
func (n *Snapshot) rules() *view.Rules {
	return &view.Rules{
		Now: n.now, Peak: n.peak, History: n.s.options.History, Voided: n.counters.Voided, Judging: n.counters.Judging(),
		Allowed: func(s *view.Slot) bool { return n.policy.Allowed(s.Author, s.Tags, s.Version) },
		Reads:   func(s *view.Slot) bool { return n.policy.MayRead(n.s.self, s.Tags) },
	}
}

// read is the view.Reader of a snapshot.
func (n *Snapshot) read(s *view.Slot) ([]byte, error) {
	if data := n.near.Read(s); data != nil {
		return data, nil
	}
	return contents.Reader(n.s.chunks, n.view)(s) // if the entry is damaged, this finds out why
}

// itemOf reads a slot's entry and checks it against its ID. A damaged entry gives a stand-in, never a wrong value. A path
// without a slot shows nothing.
func (n *Snapshot) itemOf(path string, s *view.Slot, value bool) (Item, error) {
	if s == nil {
		return Item{Path: path, Deleted: true}, nil
	}
	if !s.Has() {
		return Item{}, fmt.Errorf("%s: %w", path, ErrNotFound)
	}
	c, err := s.Read(n.read)
	if errors.Is(err, ErrCorrupt) {
		return n.standIn(path, s)
	}
	if err == nil && c.Path != path {
		err = fmt.Errorf("%w: the entry is that of another path", ErrCorrupt)
	}
	if err != nil {
		return Item{}, n.corrupt(path, err)
	}
	return n.itemFrom(s, c, value), nil
}

func (n *Snapshot) itemFrom(s *view.Slot, c view.Content, value bool) Item {
	item := Item{
		Path: c.Path, Version: s.Version, Author: s.Author, Entry: s.Entry, Mode: c.Mode, Expires: c.ExpiresAt(), Size: c.Size,
		Deleted: c.IsStub || c.Kind == record.KindDelete || c.Expired(n.now),
	}
	item.Registration = !item.Deleted && c.IsRegistration()
	marks := c.Marks()
	item.Recognised, item.Reload = marks.Recognised, marks.Reload
	if l, large := c.Chunks(); large && !item.Deleted {
		item.Chunks, item.Partial = l.Chunks, !n.s.chunks.Has(s.PathKey(), l.Chunks...)
	} else if value && !item.Deleted {
		item.Value = c.Value
		if n.near != nil {
			item.Value = bytes.Clone(c.Value) // it must not keep all that was read with it
		}
	}
	return item
}

// List calls fn for every visible path that prefix covers, in ascending order of bytes. It ends with an error of fn. A damaged
// value does not end it: see Item.Damaged. Gaps says whether the list is complete.
func (n *Snapshot) List(prefix string, values bool, fn func(Item) error) error {
	visible := func(_ string, shown schema.Shown) bool { return shown.Visible }
	return n.each(prefix, visible, n.findShown, func(l *listed) (*Item, error) { return n.shownItem(l, values) }, fn)
}

// shownItem returns the value that a path of a list shows; nil if it shows none.
func (n *Snapshot) shownItem(l *listed, value bool) (*Item, error) {
	item, err := n.itemOf(l.path, l.slot, value)
	if err != nil || item.Deleted {
		return nil, err
	}
	return &item, nil
}

// Names is List with paths and versions only. It does not look up what is stored for them, most of the work of List.
func (n *Snapshot) Names(prefix string, fn func(Item) error) error {
	if n.judge {
		return n.List(prefix, false, fn)
	}
	return n.scan(prefix, func(path string, shown schema.Shown) error {
		if !shown.Visible {
			return nil
		}
		return fn(Item{Path: path, Version: shown.Version})
	})
}

// Count returns the number of visible paths that prefix covers.
func (n *Snapshot) Count(prefix string) (count int64, err error) {
	err = n.Names(prefix, func(Item) error { count++; return nil })
	return count, err
}

// Rollouts returns the prefixes at and below a prefix whose change goes out in steps at present.
func (n *Snapshot) Rollouts(prefix string) (prefixes []string, err error) {
	err = n.rows(prefix, func(path string, shown schema.Shown) error {
		if at, name, ok := record.CutRollout(path); ok && name == record.RolloutPlan && shown.Visible {
			prefixes = append(prefixes, at)
		}
		return nil
	})
	return prefixes, err
}

// scan calls fn for the view rows that prefix covers, with those of what was deleted or has expired: the path itself, then all below
// it.
func (n *Snapshot) scan(prefix string, fn func(path string, shown schema.Shown) error) error {
	return n.rows(prefix, func(path string, shown schema.Shown) error {
		if record.HiddenBelow(prefix, path) {
			return nil
		}
		return fn(path, shown)
	})
}

// rows is scan with the rows of rollouts.
func (n *Snapshot) rows(prefix string, fn func(path string, shown schema.Shown) error) error {
	if prefix == "/" {
		prefix = ""
	} else {
		shown, ok, err := schema.ReadShown(n.view, prefix)
		if ok {
			err = fn(prefix, shown)
		}
		if err != nil {
			return err
		}
	}
	return n.view.Scan(schema.ShownKey(prefix+"/"), nil, false, func(k, value []byte) (bool, error) {
		shown, err := schema.DecodeShown(value)
		if err != nil {
			return false, err
		}
		return true, fn(string(k[1:]), shown)
	})
}

// Version reads one version of a path, shown or not. It fails with ErrNotFound if this agent does not hold it, or may not read it.
func (n *Snapshot) Version(path string, v record.Version) (Item, error) {
	s, err := n.readSlot(n.s.network.PathKey(path), v)
	if err != nil {
		return Item{}, n.corrupt(path, err)
	}
	if s != nil && s.State != view.Void && n.may(s) && s.Holds() {
		return intact(n.itemOf(path, s, true))
	}
	return Item{}, fmt.Errorf("%s: %w", path, ErrNotFound)
}

// Before returns the item that follows a version in History, with its value, or ErrNotFound. It does not read the rest of the history.
func (n *Snapshot) Before(path string, v record.Version) (Item, error) {
	before, err := n.slotBelow(n.s.network.PathKey(path), v)
	if err != nil {
		return Item{}, n.corrupt(path, err)
	}
	if before == nil {
		return Item{}, fmt.Errorf("%s: %w", path, ErrNotFound)
	}
	return n.pastItem(path, before, true)
}

// History returns the known versions of a path, newest first: the one that is shown, those that were, and those that
// never won. Values are included as far as they are held. Size is -1 for a version whose entry is not held. What the
// agent may not read is left out. History fails with ErrNotFound if nothing is known of the path.
func (n *Snapshot) History(path string, values bool) ([]Item, error) {
	slots, err := n.slots(n.s.network.PathKey(path))
	if err != nil {
		return nil, n.corrupt(path, err)
	}
	var items []Item
	for _, s := range slots {
		if !s.InHistory() || !n.may(s) {
			continue
		}
		item, err := n.awaitedItem(path, s, values)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	if len(items) == 0 {
		return nil, fmt.Errorf("%s: %w", path, ErrNotFound)
	}
	return items, nil
}
