package apply

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/alarmcode"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// Bounds of one turn. A transaction of badger holds about 1.2 MB with our settings. The largest block makes twice as
// much: package disk splits that commit, at the price of two syncs.
const (
	turnBytes  = 800 << 10  // a turn that has more takes nothing else
	txnBytes   = 1100 << 10 // a turn is planned to stay below this
	turnBlocks = 512        // foreign blocks
	turnShare  = 4          // foreign blocks taken from one request at a time, and from one peer while local writes come
	turnPaths  = 512        // paths that are judged again after a policy change
	turnSlots  = 8192       // slots that are read for that, or for reviews; a path is always read to its end
	hour       = int64(3600_000)
)

// Turn collects the changes of one commit: foreign blocks, entries, policy, what fell due, local writes. It reads one
// view, and nothing that it does is visible before the commit. It may change the apply loop's memory as it goes: if it
// fails, the process stops and starts again from the state before it.
type Turn struct {
	loop    *Loop
	view    disk.View
	now     int64 // agent time, Unix milliseconds
	peak    int64 // the highest agent time so far, see clock.Agent
	policy  *acl.Policy
	paths   map[record.Tag]*pathState
	blind   map[record.Tag][]*view.Slot // new slots of paths that this agent may not read
	chains  *chain.State
	changes []chain.Change                  // of chains
	fresh   map[record.Digest]*record.Block // blocks of this turn
	foreign []*record.Block                 // foreign ones among them
	made    bool                            // there are own ones among them
	rows    *disk.Rows
	size    int // bytes of rows that are certain to come
	feed    []schema.FeedItem
	local   []*localWrite
	repeats []repeat     // requests for writes that are held already
	unused  []chunks.Ref // files that the turn has ceased to need

	before   schema.Counters // as the turn found them
	renewals int             // items of feed that can wait, see renewal.go

	segment  uint64          // that the turn is going to write, 0: none
	contents [][]byte        // of it
	segments map[uint64]bool // that the turn changes
	bulk     bool            // entries that are taken now go into the segment
	out      []record.Outgoing

	madeAfter int64    // see schema.MadeAfter; 0: not read yet
	overtaken chain.ID // the running chain, if a mark of another store replaces it in this turn

	erased   schema.ErasureLookup    // by the items that were accepted before this turn
	accepted []erasure.Item          // new items
	looked   map[record.Tag]OpenPath // what Erase has found
	replaced []record.Tag            // paths that no longer show a covered version

	refusal error  // what the caller of a task is told; the turn stands
	then    func() // to be done once the turn is durable, before others learn of it; nil: nothing
}

func (l *Loop) newTurn() *Turn {
	now, peak := l.Clock.Read()
	t := &Turn{
		loop: l, view: l.DB.View(), now: now, peak: peak, policy: l.Policy(), before: l.counters,
		paths: make(map[record.Tag]*pathState, l.lastPaths), blind: make(map[record.Tag][]*view.Slot), chains: l.last,
		fresh: make(map[record.Digest]*record.Block), rows: disk.NewRowsFor(l.lastRows), segments: make(map[uint64]bool),
	}
	t.erased = schema.ErasureLookup{Items: l.Erasures(), View: t.view, Read: t.read}
	return t
}

func (t *Turn) rules() *view.Rules {
	return &view.Rules{
		Now: t.now, Peak: t.peak, History: t.loop.History, Voided: t.loop.counters.Voided, Recalled: t.loop.recalled, NoPolicy: t.policy == nil,
		Judging: t.loop.counters.Judging(),
		Allowed: func(s *view.Slot) bool { return t.policy.Allowed(s.Author, s.Tags, s.Version) },
		Reads:   func(s *view.Slot) bool { return t.policy.MayRead(t.loop.Self, s.Tags) },
		Ready:   func(id record.ID) bool { return t.loop.unready.Get(id) == nil },
	}
}

// read is the view.Reader of a turn. It also reads the entry in a row again, which the scan of its path has not kept.
func (t *Turn) read(s *view.Slot) ([]byte, error) {
	if s.State == view.Elsewhere {
		return contents.Reader(t.loop.Chunks, t.view)(s)
	}
	stored, err := schema.NeedSlot(t.view, s.PathKey(), s.Version)
	if err != nil {
		return nil, err
	}
	return stored.Data, nil
}

// hasRoom reports whether the turn may take more.
func (t *Turn) hasRoom() bool {
	return t.size < turnBytes && (t.segment == 0 || t.loop.segments.all[t.segment].Size < segmentBytes)
}

// block takes a foreign block whose signatures were checked, with the entries that came with it. It returns a
// *record.MissingError if the block must wait, and an error wrapping record.ErrFormat if it is invalid.
func (t *Turn) block(b *record.Block, entries map[record.ID]*record.Received) (isNew bool, err error) {
	if known, err := t.has(b); err != nil || known || t.chains.Marks[chain.Of(b)].Covers(b.Seq) && !t.loop.Filling {
		return false, err
	}
	if err := t.checkPrev(b); err != nil {
		return false, err
	}
	if err := t.noteFork(b); err != nil {
		return false, err
	}
	t.accept(b)
	t.foreign = append(t.foreign, b)
	for _, w := range b.Writes {
		t.plan(w.Slots)
	}
	for _, w := range b.Writes {
		if err := t.write(w, b.Origin == t.loop.Self, entries); err != nil {
			return false, err
		}
	}
	return true, nil
}

// plan counts the bytes of the rows that slots will make, without their values, before any value is placed. The rest of
// the transaction is for values; those that do not fit go into the segment.
func (t *Turn) plan(slots []record.Slot) {
	for i := range slots {
		t.size += t.slotCost(&slots[i])
	}
}

// slotCost estimates the bytes of rows that a slot makes beside its value. An older slot of its path may change, too.
func (t *Turn) slotCost(s *record.Slot) int {
	const name = 20 // of a segment of the path
	cost := 250 + (16+name)*len(s.Tags)
	if !t.loop.known.isNew(s.PathKey()) {
		cost += 280
	}
	return cost
}

// accept adds the rows that every block has.
func (t *Turn) accept(b *record.Block) {
	t.fresh[b.Digest] = b
	t.rows.Set(schema.BlockKey(b.Digest), b.Raw)
	if b.Bundle != nil { // the genesis block belongs to no chain
		t.addToChain(b)
	}
	t.size += len(b.Raw) + 130
	t.loop.counters.Blocks++
	t.takeMarks(b)
	if t.loop.sweeping.taken != nil && b.Bundle != nil {
		for _, w := range b.Writes {
			t.loop.sweeping.taken[w.ID()] = true
		}
	}
}

// noteFork reports a second block with the same number in a chain. The alarm names both: they are held, and their
// signatures are the proof. Both count.
func (t *Turn) noteFork(b *record.Block) error {
	id := chain.Of(b)
	if t.loop.madeHere(id) {
		// Made by this store, which does not have it: it was rolled back, or the identity is used twice.
		t.loop.Alarm(alarmcode.IdentityReused, "a block signed by this agent came back that this store does not have; "+
			"the store was rolled back or another agent uses the same identity.key")
	}
	if t.madeByClone(b) {
		t.loop.Alarm(alarmcode.IdentityReused, "another agent writes with this agent's identity.key, since this one was started")
	}
	if c, ok := t.chains.Ends[id]; !ok || b.Seq > c.Seq || t.chains.Marks[id].Covers(b.Seq) {
		return nil
	}
	var other record.Digest
	for _, f := range t.fresh {
		if f.Bundle != nil && f.Origin == b.Origin && f.Incarnation == b.Incarnation && f.Seq == b.Seq {
			other = f.Digest
		}
	}
	number := schema.ChainKey(id, b.Seq, record.Digest{})
	err := t.view.Scan(number[:len(number)-32], nil, false, func(k, _ []byte) (bool, error) {
		_, _, other, _ = schema.ParseChainKey(k)
		return false, nil
	})
	t.loop.Alarm(alarmcode.Fork, fmt.Sprintf("%s signed two blocks with number %d, %s and %s; its store was rolled back, "+
		"two hosts use its identity, or it is hostile", b.Origin, b.Seq, b.Digest, other))
	return err
}

// madeByClone reports whether a block has a write that another store signed with our key after this one was started.
// Writes that this host made into a store that it has lost are older. The minute allows for clocks that differed.
func (t *Turn) madeByClone(b *record.Block) bool {
	since := t.loop.Opened + time.Minute.Milliseconds()
	return b.Bundle != nil && b.Origin == t.loop.Self && slices.ContainsFunc(b.Writes, func(w *record.Write) bool {
		return w.Author == t.loop.Self && w.HLC.Milli() > since
	})
}

// has reports whether a block is held, or was taken in this turn.
func (t *Turn) has(b *record.Block) (bool, error) {
	if t.chains.Ahead(b) {
		return false, nil
	}
	if t.fresh[b.Digest] != nil {
		return true, nil
	}
	_, ok, err := t.view.Get(schema.BlockKey(b.Digest))
	return ok, err
}

// checkPrev checks that a block continues its chain: the block before is held, or replaced by a mark. What else a block
// links to says nothing.
func (t *Turn) checkPrev(b *record.Block) error {
	switch {
	case b.Bundle == nil:
		return nil
	case b.Seq == 1:
		return b.Begins(t.loop.Network)
	case t.chains.Marks[chain.Of(b)].Covers(b.Seq - 1):
		return nil
	}
	h, ok, err := t.headerBefore(b)
	if err != nil {
		return err
	}
	if !ok {
		return &record.MissingError{Digests: []record.Digest{b.Prev}}
	}
	return b.Follows(h)
}

// headerBefore returns the header of the block before one, if that is held.
func (t *Turn) headerBefore(b *record.Block) (h record.Header, ok bool, err error) {
	h = record.Header{Origin: b.Origin, Incarnation: b.Incarnation, Seq: b.Seq - 1}
	if end := t.chains.Ends[chain.Of(b)]; end.Digest == b.Prev {
		h.Seq, h.Priority = end.Seq, end.Height
		return h, true, nil
	}
	if before := t.fresh[b.Prev]; before != nil {
		return before.Header(), true, nil
	}
	height, ok, err := t.view.Get(schema.ChainKey(chain.Of(b), b.Seq-1, b.Prev))
	switch {
	case err != nil:
		return h, false, err
	case ok && len(height) != 8:
		return h, false, fmt.Errorf("%w: chain row", disk.ErrCorrupt)
	case ok:
		h.Priority = binary.BigEndian.Uint64(height)
		return h, true, nil
	}
	_, ok, err = t.view.Get(schema.BlockKey(b.Prev))
	return record.Header{}, ok, err // of another chain, so the block does not follow it
}

// write takes the slots of a foreign write. A write that is held already, because another agent relayed it too, adds
// nothing. If own is set, this agent made or relayed the write in a store that it has lost: it keeps such entries
// without the right to read them.
func (t *Turn) write(w *record.Write, own bool, entries map[record.ID]*record.Received) error {
	if w.Marks(t.loop.Network) != nil {
		return nil // no path
	}
	id := w.ID()
	first := record.Version{HLC: w.HLC, Write: id}
	known, err := t.hasSlot(w.Slots[0].PathKey(), first)
	if err != nil || known {
		return err
	}
	for i := range w.Slots { // a host may put sightings and values into one write
		if record.IsSighting(w.Slots[i].Tags) {
			t.noteSighting(w, w.Slots[i])
		}
		t.noteUnknownAuthor(w.Author, w.Slots[i].Tags)
	}
	if erasure.IsItem(w.Slots[0].Tags) {
		t.loop.noteOrder(w, id)
	}
	t.bulk = t.isBulk(w, entries)
	defer func() { t.bulk = false }()
	lacks := -1 // the last slot that is waited for
	for i := range w.Slots {
		v := record.Version{HLC: w.HLC, Write: id, Index: uint16(i)}
		s := &view.Slot{Version: v, Author: w.Author, Tags: w.Slots[i].Tags, Entry: w.Slots[i].Entry, Changed: true}
		s.Own = own && !erasure.IsItem(s.Tags) // an item has no entry to keep
		t.loop.countOrderSlot(s, 1)
		if t.erased.Items.Covers(s.PathKey(), v) { // no byte of it is stored, so no member can cause a rewrite
			s.State, s.Erased = view.Void, true
		}
		if !s.Own && !t.policy.MayRead(t.loop.Self, s.Tags) {
			if err := t.replaceWritten(s); err != nil {
				return err
			}
			// The row says where the entry belongs. No byte of its path or value is kept.
			s.Changed = false
			t.loop.known.add(w.Slots[i].PathKey())
			t.rows.Set(schema.SlotKey(w.Slots[i].PathKey(), v), s.Encode())
			t.blind[w.Slots[i].PathKey()] = append(t.blind[w.Slots[i].PathKey()], s)
			if t.withheld(s) && t.counted(w.Slots[i].PathKey()) {
				t.loop.counters.Withheld++
			}
			if p := t.paths[w.Slots[i].PathKey()]; p != nil {
				p.insert(s)
			}
			continue
		}
		p, err := t.path(w.Slots[i].PathKey(), false)
		if err != nil {
			return err
		}
		p.insert(s)
		if s.Erased {
			continue
		}
		if !t.policy.Allowed(s.Author, s.Tags, s.Version) {
			// Its entry is not stored; a later policy can make it a want, as when the admission of its author follows.
			if err := t.noteLate(p, s); err != nil {
				return err
			}
			continue
		}
		e := entries[s.Entry]
		if e == nil {
			e, _ = t.loop.early.Take(s.Entry)
		}
		if e != nil {
			if err := t.deliver(p, s, e); err != nil {
				return err
			}
		}
		if err := t.noteLate(p, s); err != nil {
			return err
		}
		if !s.Holds() && s.State != view.Void && t.policy.MayRead(t.loop.Self, s.Tags) {
			lacks = i
		}
	}
	if lacks >= 0 {
		t.addUnready(&missing.Write{ID: id, HLC: w.HLC, Arrived: t.now, Paths: pathKeys(w), WaitsFor: lacks})
	}
	return nil
}

// isBulk reports whether the entries of a write that are here belong into a segment.
func (t *Turn) isBulk(w *record.Write, entries map[record.ID]*record.Received) bool {
	size := 0
	for i := range w.Slots {
		id := w.Slots[i].Entry
		if e := entries[id]; e != nil {
			size += len(e.Raw)
		} else if e, early := t.loop.early.Get(id); early {
			size += len(e.Raw)
		}
		if size >= t.loop.Sizes.SegmentFrom {
			return true
		}
	}
	return false
}

// withheld reports whether others have an entry for a slot, and this agent may not read it.
func (t *Turn) withheld(s *view.Slot) bool {
	return !s.Own && !t.policy.MayRead(t.loop.Self, s.Tags) && !record.IsSighting(s.Tags)
}

func pathKeys(w *record.Write) []record.Tag {
	keys := make([]record.Tag, len(w.Slots))
	for i := range w.Slots {
		keys[i] = w.Slots[i].PathKey()
	}
	return keys
}

func (t *Turn) hasSlot(path record.Tag, v record.Version) (bool, error) {
	p := t.paths[path]
	switch {
	case p != nil && p.find(v) != nil:
		return true, nil
	case p != nil && p.reaches(v) || p == nil && t.loop.known.isNew(path):
		return false, nil
	}
	k := schema.SlotKey(path, v)
	if t.rows.Changes(k) {
		return true, nil
	}
	_, ok, err := t.view.Get(k)
	return ok, err
}

// deliver adds the entry of a slot, or the stub of an entry that expired. If the entry's path does not match the slot's
// tags, the slot becomes void.
func (t *Turn) deliver(p *pathState, s *view.Slot, r *record.Received) error {
	e, _, isStub := r.As(s.Entry)
	if e == nil {
		return fmt.Errorf("%w: not the entry that the slot names", record.ErrFormat)
	}
	if !isStub && e.Expires != 0 && !s.Covered() && t.erased.Items.Ends(p.key, s.Version) { // an expired floor
		return t.deliver(p, s, &record.Received{Raw: e.Stub()})
	}
	tooSoon := s.EndedTooSoon(t.peak)
	if tooSoon && isStub {
		return nil
	}
	p.dirty = true
	s.Changed = true
	shown := tooSoon || s.State == view.Lost
	if s.State == view.Lost {
		t.noteErasedBytes(s)
		if err := t.free(s, false); err != nil {
			return err
		}
		t.reportAgain(p, s)
	}
	if !slices.Equal(e.Tags(t.loop.Network), s.Tags) {
		s.State, s.Data = view.Void, nil
		return nil
	}
	if err := t.hold(s, e, r.Raw, isStub); err != nil {
		return err
	}
	if s.Chunked {
		t.loop.Chunks.CheckAll(p.key, s.Chunks) // files that it shares with older versions may be gone unnoticed
		s.Lacking = !shown                      // a value that is shown stays shown
		t.checkChunks(s)
	}
	return nil
}

// keep stores the bytes of an entry in the slot's row, or in the segment if they are many.
func (t *Turn) keep(s *view.Slot, data []byte, isStub bool) error {
	s.Changed = true
	switch {
	case isStub:
		s.State, s.Data = view.Stub, data
	case !t.bulk && len(data) < t.loop.Sizes.SegmentFrom && t.size+len(data) <= txnBytes:
		s.State, s.Data = view.Held, data
	default:
		return t.putInSegment(s, data)
	}
	t.size += len(data)
	return nil
}

// entry takes an entry that came without its block: behind it, or pushed. It reports whether a slot lacked it.
func (t *Turn) entry(from record.PublicKey, r *record.Received) (lacked bool, err error) {
	tags := r.Tags(t.loop.Network)
	if !t.policy.MayRead(t.loop.Self, tags) {
		return false, nil // the sender has another policy; by ours no byte of it may be stored here
	}
	ids := r.IDs()
	key := tags[len(tags)-1]
	if t.paths[key] == nil && !t.loop.Wants.Any(key) {
		t.keepEarly(from, ids, r) // no slot of this path lacks an entry: its block comes next
		return false, nil
	}
	p, err := t.path(key, false)
	if err != nil {
		return false, err
	}
	for _, s := range p.slots {
		if !slices.Contains(ids, s.Entry) {
			continue
		}
		if !s.LacksEntry(t.peak) || !t.policy.Allowed(s.Author, s.Tags, s.Version) {
			return false, nil // held already, or not allowed
		}
		if u := t.loop.unready.Get(s.Version.Write); u != nil {
			t.loop.Wants.CameUnasked(u, t.now)
		}
		return true, t.deliver(p, s, r)
	}
	t.keepEarly(from, ids, r)
	return false, nil
}

// keepEarly keeps an entry until its block comes.
func (t *Turn) keepEarly(from record.PublicKey, ids []record.ID, r *record.Received) {
	for _, id := range ids {
		t.loop.early.Add(from, id, r, len(r.Raw), record.ID{})
	}
}

// answer takes a peer's answer to a want.
func (t *Turn) answer(from record.PublicKey, w record.Want, a record.Answer) error {
	if a.Status != record.Here && a.Status != record.HereStub {
		t.loop.Wants.Refused(from, w.PathKey, w.Version, a.Status, t.now)
		return nil
	}
	p, s, err := t.slot(w.PathKey, w.Version)
	if err != nil {
		return err
	}
	if s == nil || !s.LacksEntry(t.peak) || s.Entry != w.Entry || !t.policy.MayRead(t.loop.Self, s.Tags) ||
		!t.policy.Allowed(s.Author, s.Tags, s.Version) {
		return nil // no longer wanted
	}
	if a.Status == record.HereStub && s.EndedTooSoon(t.peak) {
		t.loop.Wants.Refused(from, w.PathKey, w.Version, a.Status, t.now) // the peer's clock is or was ahead
	}
	if err := t.deliver(p, s, &record.Received{Raw: a.Entry}); err != nil {
		t.loop.Wants.Refused(from, w.PathKey, w.Version, a.Status, t.now)
		return err
	}
	if !s.LacksEntry(t.peak) {
		t.loop.Wants.Answered(w.Version, t.now)
	}
	return nil
}
