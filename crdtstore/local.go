package crdtstore

import (
	"context"
	"fmt"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/fault"
	"syncagent/crdtstore/internal/view"
	"syncagent/crdtstore/record"
)

// maxBundle is how many bytes of writes fit into one bundle: a block without its links, signature and frame.
const maxBundle = record.MaxBlock - record.MaxLinks*44 - 1024

// writeRequest is a caller that waits for its write. The caller's goroutine has done everything that needs no rows.
type writeRequest struct {
	ops    []Op
	relay  *record.Write // signed by a client; then ops has only its conditions, if any
	made   []madeEntry   // one for each slot
	done   chan writeResult
	chunks *chunks.Store // holds the pins until the answer
	pins   []chunks.Ref  // of large values
}

// madeEntry is an entry of a local write and its slot.
type madeEntry struct {
	*record.Entry
	bytes []byte
	slot  record.Slot
}

func (m *madeEntry) encode() { m.bytes, m.slot.Entry = m.Encode(), m.ID() }

// request checks operations and makes their entries.
func (s *Store) request(ops []Op) (*writeRequest, error) {
	if err := checkOps(ops); err != nil {
		return nil, err
	}
	req := &writeRequest{ops: ops, made: make([]madeEntry, len(ops)), done: make(chan writeResult, 1)}
	for i := range ops {
		e, err := s.entry(&ops[i])
		if err != nil {
			return nil, err
		}
		req.made[i] = madeEntry{Entry: e, slot: record.Slot{Tags: s.network.Tags(e.Path)}}
		req.made[i].encode()
		if u := ops[i].Upload; u != nil {
			req.pins = append(req.pins, u.pins...)
		}
	}
	return req, nil
}

// bytes returns the size of all entries.
func (r *writeRequest) bytes() (n int) {
	for i := range r.made {
		n += len(r.made[i].bytes)
	}
	return n
}

// answer ends the request. Its chunks are used by slots now, or not needed.
func (r *writeRequest) answer(result writeResult) {
	if r.pins != nil {
		r.chunks.Unpin(r.pins)
	}
	r.done <- result
}

type writeResult struct {
	version record.Version
	err     error
}

// localWrite is a request that was taken into the turn.
type localWrite struct {
	req     *writeRequest
	write   *record.Write
	version record.Version
}

// put judges a local write and takes its slots. Rights and preconditions are those of this moment, after the requests
// before it in the turn. A refused request changes nothing.
func (t *turn) put(req *writeRequest) error {
	if t.policy == nil {
		return ErrNoPolicy
	}
	if f := t.policy.Format(); f > record.LastFormat {
		return fmt.Errorf("%w: %d, and this agent writes %d", ErrFormat, f, record.LastFormat)
	}
	if ahead := t.s.ahead.Load(); ahead.refusal != "" {
		return fmt.Errorf("%w: %s", ErrClock, ahead.refusal)
	}
	if reason := t.s.clockRefusal.Load(); reason != nil && *reason != "" {
		return fmt.Errorf("%w: %s", ErrClock, *reason)
	}
	if req.relay != nil {
		return t.relay(req)
	}
	hlc := record.HLCFromMilli(t.now)
	rules := t.rules()
	paths := make([]*pathState, len(req.ops))
	for i := range req.ops {
		op := &req.ops[i]
		tags := req.made[i].slot.Tags
		if !t.policy.MayWrite(t.s.self, tags) {
			return fmt.Errorf("write %s: %w", op.Path, ErrDenied)
		}
		p, top, err := t.top(tags[len(tags)-1], rules)
		if err != nil {
			return err
		}
		if top != nil {
			if !fault.Planted("write-below") {
				hlc = max(hlc, top.Version.HLC.Next())
			}
		}
		if err := t.precondition(op, p, rules); err != nil {
			return err
		}
		if err := t.setMode(op, &req.made[i], p, rules); err != nil {
			return err
		}
		paths[i] = p
	}
	past := req.ops[0].Past
	if past {
		hlc = req.ops[0].IfVersion.HLC - 1
	}
	w := &record.Write{Author: t.s.self, HLC: hlc, Slots: make([]record.Slot, len(req.made))}
	for i := range req.made {
		w.Slots[i] = req.made[i].slot
	}
	if past { // without a signature, a write older than its chain counts as published before: its value would not be sent
		w.Sign(t.s.key, t.s.network)
	}
	return t.add(req, w, paths)
}

// top loads a path and returns its highest allowed and due slot.
func (t *turn) top(key record.Tag, r *view.Rules) (*pathState, *view.Slot, error) {
	p, err := t.path(key, false)
	if err != nil {
		return nil, nil, err
	}
	top, err := t.pick(p, func(slots []*view.Slot) *view.Slot { return view.Highest(slots, r) })
	return p, top, err
}

// precondition checks an operation against what its path shows.
func (t *turn) precondition(op *Op, p *pathState, r *view.Rules) error {
	if op.IfVersion == nil && !op.MustExist {
		return nil
	}
	shown, err := t.pick(p, func(slots []*view.Slot) *view.Slot { return view.Resolve(slots, r).Shown })
	if err != nil {
		return err
	}
	if shown != nil {
		if err := shown.Load(t.read); err != nil {
			return t.damaged(err)
		}
		if !shown.Visible(t.now) {
			shown = nil
		}
	}
	if op.MustExist && shown == nil {
		return fmt.Errorf("%s: %w", op.Path, ErrNotFound)
	}
	if op.IfVersion == nil {
		return nil
	}
	want, have := *op.IfVersion, record.Version{}
	if shown != nil {
		have = shown.Version
	}
	if want.Index == AnyIndex {
		want.Index = have.Index
	}
	if want != have {
		return fmt.Errorf("%s: %w: it has another version on this agent", op.Path, ErrPrecondition)
	}
	return nil
}

// add adds the slots of a local write to their paths: all of them, or none if it fails.
func (t *turn) add(req *writeRequest, w *record.Write, paths []*pathState) error {
	size := w.Size()
	if size > maxBundle {
		return fmt.Errorf("%w: the write is %d bytes without its values, a block holds %d; use fewer or shorter paths",
			ErrTooLarge, size, maxBundle)
	}
	l := &localWrite{req: req, write: w, version: record.Version{HLC: w.HLC, Write: w.ID()}}
	t.size += size
	t.plan(w.Slots)
	t.bulk = req.bytes() >= t.s.segmentFrom
	defer func() { t.bulk = false }()
	slots := make([]*view.Slot, len(w.Slots))
	for i := range slots {
		s := &view.Slot{Version: l.version, Author: w.Author, Tags: w.Slots[i].Tags, Entry: w.Slots[i].Entry, Own: true, Changed: true}
		s.Version.Index = uint16(i)
		e := &req.made[i]
		s.Describe(e.Entry)
		if err := t.keep(s, e.bytes, false); err != nil {
			return err
		}
		slots[i] = s
	}
	for i, s := range slots {
		paths[i].insert(s)
	}
	t.local = append(t.local, l)
	return nil
}

// entry makes the entry for an operation.
func (s *Store) entry(op *Op) (*record.Entry, error) {
	e := &record.Entry{Kind: record.KindPut, Mode: op.ModeAfter(0), Path: op.Path, Value: op.Value}
	if u := op.Upload; u != nil {
		e.Value = u.value
		if u.list.Size > 0 {
			e.Kind, e.Value = record.KindChunked, u.list.Encode()
		}
	}
	if op.Delete {
		e.Kind, e.Mode, e.Value = record.KindDelete, 0, nil
	} else if !op.Expires.IsZero() {
		e.Expires = uint64(max(op.Expires.UnixMilli(), 1))
	}
	if _, err := s.rand.Read(e.Salt[:]); err != nil {
		return nil, fmt.Errorf("make salt: %w", err)
	}
	return e, nil
}

// publish packs the turn's local writes into blocks.
func (t *turn) publish() error {
	for rest := t.local; len(rest) > 0; {
		var next nextBlock
		var entries []record.OutgoingEntry
		for len(rest) > 0 && next.fits(rest[0].write) {
			w := rest[0].write
			next.add(w)
			for i, made := range rest[0].req.made {
				entries = append(entries, record.OutgoingEntry{Tags: w.Slots[i].Tags, Bytes: made.bytes})
			}
			rest = rest[1:]
		}
		block, err := t.makeBlock(next.writes)
		if err != nil {
			return err
		}
		t.out = append(t.out, record.Outgoing{Block: block.Raw, Entries: entries})
	}
	return nil
}

// Write stores operations as one atomic write and returns its version (index 0) once it is durable here. Errors:
// *record.PathError, ErrTooLarge, ErrNoPolicy, ErrFormat, ErrDenied, ErrNotFound, ErrPrecondition, ErrDiskFull,
// ErrClosed. If ctx ends first, the write may or may not have happened.
func (s *Store) Write(ctx context.Context, ops []Op) (record.Version, error) {
	req, err := s.request(ops)
	if err != nil {
		return record.Version{}, err
	}
	return s.write(ctx, req)
}

// Written is the outcome of one write of WriteEach.
type Written struct {
	Version record.Version
	Err     error
}

// WriteEach is Write for several independent writes: each succeeds or fails alone. They reach the owner at the same moment, so they
// usually share one block and one sync.
func (s *Store) WriteEach(ctx context.Context, writes [][]Op) []Written {
	out, reqs := make([]Written, len(writes)), make([]*writeRequest, len(writes))
	for i, ops := range writes {
		reqs[i], out[i].Err = s.request(ops)
	}
	for i, req := range reqs { // not in the loop above: the owner would commit the first write while the others are hashed
		if out[i].Err == nil {
			out[i].Err = s.submit(ctx, req)
		}
	}
	for i, req := range reqs {
		if out[i].Err == nil {
			out[i].Version, out[i].Err = s.committed(ctx, req)
		}
	}
	return out
}

// write passes a request to the owner, and waits for the answer.
func (s *Store) write(ctx context.Context, req *writeRequest) (record.Version, error) {
	if err := s.submit(ctx, req); err != nil {
		return record.Version{}, err
	}
	return s.committed(ctx, req)
}

// submit passes a request to the owner. The owner keeps its pins, since it may take the request after the caller has
// given up.
func (s *Store) submit(ctx context.Context, req *writeRequest) error {
	req.chunks = s.chunks
	s.chunks.Pin(req.pins)
	err := s.checkHere(req.pins)
	if err == nil {
		err = s.send(ctx, req)
	}
	if err != nil {
		s.chunks.Unpin(req.pins)
	}
	return err
}

// committed waits for the answer to a request that was submitted.
func (s *Store) committed(ctx context.Context, req *writeRequest) (record.Version, error) {
	r, err := await(ctx, s, req.done)
	if err != nil {
		return record.Version{}, err
	}
	return r.version, r.err
}

// checkHere fails if one of the pinned chunks is not stored: the write of a client may name any chunk.
func (s *Store) checkHere(pins []chunks.Ref) error {
	for _, ref := range pins {
		if !s.chunks.Has(ref) {
			return fmt.Errorf("%w: chunk %s of a large value is not here; upload the value again", record.ErrFormat, ref.ID)
		}
	}
	return nil
}

// checkOps checks what needs no rows.
func checkOps(ops []Op) error {
	if len(ops) == 0 {
		return fmt.Errorf("%w: a write of nothing", ErrTooLarge)
	}
	if len(ops) > record.MaxSlots {
		return fmt.Errorf("%w: %d paths in one write, the limit is %d", ErrTooLarge, len(ops), record.MaxSlots)
	}
	seen := make(map[string]bool, len(ops))
	total := 0
	for i := range ops {
		op := &ops[i]
		if err := record.CheckPath(op.Path); err != nil {
			return err
		}
		if seen[op.Path] {
			return &record.PathError{Path: op.Path, Reason: "named twice in one write"}
		}
		seen[op.Path] = true
		if op.Past && (len(ops) > 1 || op.IfVersion == nil || op.IfVersion.HLC == 0) {
			return &record.PathError{Path: op.Path, Reason: "a value of the past is written alone, below a version that is named"}
		}
		if op.Upload != nil && op.Upload.path != op.Path {
			return &record.PathError{Path: op.Path, Reason: "the value was uploaded for another path"}
		}
		if len(op.Value) > record.MaxInlineValue {
			return fmt.Errorf("%w: the value of %s is %d bytes, the limit is %d", ErrTooLarge, op.Path, len(op.Value), record.MaxInlineValue)
		}
		if op.Mode > record.MaxMode && op.Mode != NoMode {
			return fmt.Errorf("%w: mode %#o of %s, the limit is 0777", ErrTooLarge, op.Mode, op.Path)
		}
		total += len(op.Path) + len(op.Value) + 64
		if total > record.MaxWriteBytes {
			return fmt.Errorf("%w: more than %d MiB in one write", ErrTooLarge, record.MaxWriteBytes>>20)
		}
	}
	return nil
}
