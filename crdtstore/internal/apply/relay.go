package apply

import (
	"fmt"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// repeat is a request to publish a write that is held already. It succeeds as soon as the write is durable.
type repeat struct {
	req     *Write
	version record.Version
}

// relay judges a client's write and adds it to the turn.
func (t *Turn) relay(req *Write) error {
	w := req.relay
	version := record.Version{HLC: w.HLC, Write: w.ID()}
	if held, err := t.hasSlot(w.Slots[0].PathKey(), version); err != nil {
		return err
	} else if held {
		return t.repeat(req, version)
	}
	rules := t.rules()
	if !rules.Due(version) {
		return fmt.Errorf("%w: the write is dated more than %s ahead of this agent; %w", ErrPrecondition, view.DueAhead, ErrSignAgain)
	}
	if age := t.now - w.HLC.Milli(); age > t.loop.Deletes.Milliseconds() {
		return fmt.Errorf("%w: the write was signed %d days ago, and a delete since then may be forgotten; %w", ErrPrecondition, age/(24*hour), ErrSignAgain)
	}
	paths := make([]*pathState, len(w.Slots))
	for i := range w.Slots {
		version.Index = uint16(i)
		if !t.policy.MayWrite(w.Author, w.Slots[i].Tags) || !t.policy.Allowed(w.Author, w.Slots[i].Tags, version) {
			return fmt.Errorf("write by %s: %w", w.Author, ErrDenied)
		}
		p, top, err := t.top(w.Slots[i].PathKey(), rules)
		if err != nil {
			return err
		}
		if req.ops != nil {
			if err := t.precondition(&req.ops[i], p, rules); err != nil {
				return err
			}
		}
		past := req.ops != nil && req.ops[i].Past && req.ops[i].IfVersion != nil
		erased := t.erased.Items.Ends(p.key, version)
		if erased && past {
			return errErasedPast
		}
		if erased || (top != nil && top.Version.Compare(version) > 0 && !past) {
			return fmt.Errorf("%w: this agent knows a newer version of a path of the write; %w", ErrPrecondition, ErrSignAgain)
		}
		paths[i] = p
	}
	return t.add(req, w, paths)
}

// repeat takes a request for a write that is held already. Its block may have come in this turn, or in one that is not
// synced yet. Entries may be missing: they are on their way, or this agent may not read them. The client will rely on
// the write being here, so its entries are kept like those of any relay.
func (t *Turn) repeat(req *Write, version record.Version) error {
	slots := req.relay.Slots
	t.plan(slots)
	for i := range slots {
		v := version
		v.Index = uint16(i)
		p, s, err := t.slot(slots[i].PathKey(), v)
		if err != nil {
			return err
		}
		if s == nil || s.Has() || !t.policy.Allowed(s.Author, s.Tags, v) || t.erased.Items.Ends(p.key, v) {
			continue // not kept, since it is no longer allowed, or erased
		}
		s.Own, p.dirty = true, true
		if err := t.hold(s, req.made[i].Entry, req.made[i].bytes, false); err != nil {
			return err
		}
	}
	t.repeats = append(t.repeats, repeat{req, version})
	return nil
}
