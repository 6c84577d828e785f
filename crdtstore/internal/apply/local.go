package apply

import (
	"fmt"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// maxBundle is how many bytes of writes fit into one bundle: a block without its links, signature and frame.
const maxBundle = record.MaxBlock - record.MaxLinks*44 - 1024

// errErasedPast refuses a value of the past below a floor. It is no ErrPrecondition, because a second attempt would fail too.
var errErasedPast = fmt.Errorf("write into a history that was erased: %w", ErrDenied)

// localWrite is a request that was taken into the turn.
type localWrite struct {
	req     *Write
	write   *record.Write
	version record.Version
}

// mayPublish returns why this agent takes no local writes at present.
func (t *Turn) mayPublish() error {
	if t.policy == nil {
		return ErrNoPolicy
	}
	if f := t.policy.Format(); f > record.LastFormat {
		return fmt.Errorf("%w: %d, and this agent writes %d", ErrFormat, f, record.LastFormat)
	}
	if reason := t.loop.ClockRefusal(); reason != "" {
		return fmt.Errorf("%w: %s", ErrClock, reason)
	}
	return nil
}

// put judges a local write and takes its slots. Rights and preconditions are those of this moment, after the requests
// before it in the turn. A refused request changes nothing.
func (t *Turn) put(req *Write) error {
	if err := t.mayPublish(); err != nil {
		return err
	}
	if req.relay != nil {
		return t.relay(req)
	}
	hlc := record.HLCFromMilli(t.peak)
	rules := t.rules()
	paths := make([]*pathState, len(req.ops))
	for i := range req.ops {
		op := &req.ops[i]
		tags := req.made[i].slot.Tags
		if !t.policy.MayWrite(t.loop.Self, tags) {
			return fmt.Errorf("write %s: %w", op.Path, ErrDenied)
		}
		p, top, err := t.top(tags[len(tags)-1], rules)
		if err != nil {
			return err
		}
		if top != nil {
			hlc = max(hlc, top.Version.HLC.Next())
		}
		floor, _ := t.erased.Items.Floor(p.key) // its slot may not be here
		hlc = max(hlc, floor.HLC.Next())
		if err := t.precondition(op, p, rules); err != nil {
			return err
		}
		if err := t.setMode(op, &req.made[i], p, rules); err != nil {
			return err
		}
		paths[i] = p
	}
	hlc = hlc.For(req.ops[0].Complete)
	past := req.ops[0].Past
	if past {
		hlc = req.ops[0].IfVersion.HLC - 1
	}
	w := &record.Write{Author: t.loop.Self, HLC: hlc, Slots: make([]record.Slot, len(req.made))}
	for i := range req.made {
		w.Slots[i] = req.made[i].slot
	}
	if past && t.erased.Items.Covers(paths[0].key, record.Version{HLC: hlc, Write: w.ID()}) {
		return errErasedPast
	}
	if past { // without a signature, a write older than its chain counts as published before: its value would not be sent
		w.Sign(t.loop.Key, t.loop.Network)
	}
	return t.add(req, w, paths)
}

// top loads a path and returns its highest allowed and due slot.
func (t *Turn) top(key record.Tag, r *view.Rules) (*pathState, *view.Slot, error) {
	p, err := t.path(key, false)
	if err != nil {
		return nil, nil, err
	}
	top, err := t.pick(p, func(slots []*view.Slot) *view.Slot { return view.Highest(slots, r) })
	return p, top, err
}

// add adds the slots of a local write to their paths: all of them, or none if it fails.
func (t *Turn) add(req *Write, w *record.Write, paths []*pathState) error {
	size := w.Size()
	if size > maxBundle {
		return fmt.Errorf("%w: the write is %d bytes without its values, a block holds %d; use fewer or shorter paths",
			ErrTooLarge, size, maxBundle)
	}
	l := &localWrite{req: req, write: w, version: record.Version{HLC: w.HLC, Write: w.ID()}}
	t.size += size
	t.plan(w.Slots)
	t.bulk = req.bytes() >= t.loop.Sizes.SegmentFrom
	defer func() { t.bulk = false }()
	slots := make([]*view.Slot, len(w.Slots))
	for i := range slots {
		s := &view.Slot{Version: l.version, Author: w.Author, Tags: w.Slots[i].Tags, Entry: w.Slots[i].Entry, Own: true, Changed: true}
		s.Version.Index = uint16(i)
		e := &req.made[i]
		if err := t.hold(s, e.Entry, e.bytes, false); err != nil {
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

// publish packs the turn's local writes into blocks.
func (t *Turn) publish() error {
	for rest := t.local; len(rest) > 0; {
		var next NextBlock
		var entries []record.OutgoingEntry
		for len(rest) > 0 && next.Fits(rest[0].write) {
			w := rest[0].write
			next.Add(w)
			for i, made := range rest[0].req.made {
				entries = append(entries, record.OutgoingEntry{Tags: w.Slots[i].Tags, Bytes: made.bytes})
			}
			rest = rest[1:]
		}
		block, err := t.MakeBlock(next.Writes)
		if err != nil {
			return err
		}
		t.out = append(t.out, record.Outgoing{Block: block.Raw, Entries: entries})
	}
	return nil
}
