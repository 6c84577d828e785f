package apply

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/clock"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// settlePaths is how many further paths a turn loads to find out which writes are ready. A write is always read to its end.
const settlePaths = 2048

// settle finds the verdict on every touched path, and the writes that become ready by it, until nothing changes. A
// write that becomes ready can raise what its paths show, which can settle slots of other writes below. Only writes
// that wait at one of the paths are looked at: a path may have slots of thousands of writes, and each of those may have
// a thousand paths.
func (t *Turn) settle() error {
	rules := t.rules()
	var touched []record.Tag
	for key, p := range t.paths {
		if p.dirty {
			touched = append(touched, key)
		}
	}
	mostPaths := len(t.paths) + settlePaths
	for len(touched) > 0 {
		waiting := map[record.ID]*missing.Write{} // those that need no longer wait at their path
		for _, key := range touched {
			if err := t.judge(t.paths[key], rules); err != nil {
				return err
			}
			for u := range t.loop.unready.At(key) {
				if ok, err := t.slotSettled(u, rules); err != nil {
					return err
				} else if ok {
					waiting[u.ID] = u
				}
			}
		}
		touched = touched[:0]
		for _, id := range slices.SortedFunc(maps.Keys(waiting), compareIDs) {
			u := waiting[id]
			if len(t.paths) > mostPaths { // all deploys of years may have waited at one index.html
				t.loop.Wants.LookAgain(missing.Look{Path: u.Path()})
				continue
			}
			ready, err := t.settled(u, rules)
			if err != nil {
				return err
			}
			if !ready {
				continue
			}
			cost, err := t.showCost(u)
			if err != nil {
				return err
			}
			if t.size > 0 && t.size+cost > txnBytes {
				t.loop.Wants.LookAgain(missing.Look{Path: u.Path()}) // it does not fit into this turn
				continue
			}
			t.size += cost
			t.dropUnready(u)
			for i, key := range u.Paths {
				p, err := t.path(key, false)
				if err != nil {
					return err
				}
				if !p.dirty && !p.showsLater(u.Version(i)) {
					p.dirty = true
					touched = append(touched, key)
				}
			}
		}
	}
	return nil
}

// missingSlots returns slots as ones that lack their entry, or chunks of their value.
func (t *Turn) missingSlots(slots []*view.Slot, path string) []missing.Slot {
	out := make([]missing.Slot, len(slots))
	for i, s := range slots {
		want := record.Want{PathKey: s.PathKey(), Version: s.Version, Entry: s.Entry}
		out[i] = missing.Slot{Want: want, Tags: s.Tags, Author: s.Author, Chunks: s.Chunks, Path: path, Since: t.now}
	}
	return out
}

// addUnready notes that something of a write is missing.
func (t *Turn) addUnready(u *missing.Write) {
	t.loop.unready.Add(u)
	t.rows.Set(schema.UnreadyKey(u.ID), u.Encode())
}

// dropUnready notes that nothing of a write is missing, or that it is gone.
func (t *Turn) dropUnready(u *missing.Write) {
	t.loop.unready.Remove(u)
	t.loop.Wants.Ready(u.ID)
	t.rows.Delete(schema.UnreadyKey(u.ID))
}

func compareIDs(a, b record.ID) int { return bytes.Compare(a[:], b[:]) }

// showCost estimates the bytes of rows that showing a whole write makes: view, feed, slots.
func (t *Turn) showCost(u *missing.Write) (int, error) {
	n := 0
	for _, key := range u.Paths {
		p, err := t.path(key, false)
		if err != nil {
			return 0, err
		}
		n += 500 + len(p.name())
	}
	return n, nil
}

// settled reports whether a write no longer waits for anything. It continues where the last call ended, and has to see
// every slot before it returns true. It goes backwards, because a new write waits at the last slot that it lacks.
func (t *Turn) settled(u *missing.Write, r *view.Rules) (bool, error) {
	for range u.Paths {
		ok, err := t.slotSettled(u, r)
		if err != nil || !ok {
			return false, err
		}
		t.loop.unready.WaitFor(u, (u.WaitsFor+len(u.Paths)-1)%len(u.Paths))
	}
	return true, nil
}

// slotSettled reports whether the slot that a write waits for is settled.
func (t *Turn) slotSettled(u *missing.Write, r *view.Rules) (bool, error) {
	key, v := u.Path(), u.Version(u.WaitsFor)
	p, err := t.path(key, false)
	if err == nil && !p.judged {
		err = t.judge(p, r)
	}
	if err != nil || p.showsLater(v) { // then the slot need not be loaded, which may lie below thousands
		return err == nil, err
	}
	p, s, err := t.slot(key, v)
	if err != nil {
		return false, err
	}
	if s == nil {
		return false, fmt.Errorf("%w: slot %s of an unready write is missing", disk.ErrCorrupt, v)
	}
	if !p.judged { // a verdict from before the last write became ready is found again in the next round
		if err := t.judge(p, r); err != nil {
			return false, err
		}
	}
	switch {
	case r.Holds(s) || s.IsVoid(), !r.Reads(s), !r.Allowed(s):
		return true, nil
	case p.showsLater(v):
		return true, nil
	}
	_, givenUp := t.loop.Wants.GivenUp(key, v)
	return t.loop.released[u.ID] || givenUp && t.now-u.HLC.Milli() > view.Horizon.Milliseconds(), nil
}

// showsLater reports whether the last verdict of this turn shows a version above v. Then it does not depend on the write of v.
func (p *pathState) showsLater(v record.Version) bool {
	return p.result.Shown != nil && p.result.Shown.Version.Compare(v) > 0
}

// finish turns the verdicts into rows: slots, view, timers, feed, counters. It also notes what is missing.
func (t *Turn) finish() error {
	if err := t.settle(); err != nil {
		return err
	}
	if err := t.forgetDamaged(); err != nil {
		return err
	}
	for _, k := range sortedKeys(t.paths) {
		if p := t.paths[k]; p.judged {
			if err := t.finishPath(p); err != nil {
				return err
			}
			if len(t.foreign) > 0 {
				t.yield()
			}
		}
	}
	if err := t.writeFeed(); err != nil {
		return err
	}
	if !t.isIdle() {
		t.loop.counters.AgentTime = t.peak
		t.rows.Set(schema.CountersKey, t.loop.counters.Encode())
	}
	return nil
}

// storeTimeEvery is how often a store at rest writes down the agent time, from which the next start tells how long the agent was off.
const storeTimeEvery = clock.SleepFrom / 4

// isIdle reports whether the turn has nothing to store.
func (t *Turn) isIdle() bool {
	age := t.peak - t.before.AgentTime
	timeIsFresh := age >= 0 && age < storeTimeEvery.Milliseconds()
	return timeIsFresh && t.rows.Len() == 0 && t.loop.counters == t.before
}

func sortedKeys(paths map[record.Tag]*pathState) []record.Tag {
	return slices.SortedFunc(maps.Keys(paths), func(a, b record.Tag) int { return bytes.Compare(a[:], b[:]) })
}

func (t *Turn) finishPath(p *pathState) error {
	shown := p.result.Shown
	path, err := t.nameOf(p)
	if err != nil {
		return err
	}
	before, err := t.shownBefore(p, path)
	if err != nil {
		return err
	}
	t.noteReplaced(p, before)
	if err := t.keepHistory(p, before.Version); err != nil {
		return err
	}
	if err := t.keepWithdrawn(p); err != nil {
		return err
	}
	if err := t.keepWritten(p); err != nil {
		return err
	}
	for _, s := range p.result.Drops {
		if err := t.dropEntry(s); err != nil {
			return err
		}
	}
	if err := t.thinRuns(p); err != nil {
		return err
	}
	if err := t.dropAbandoned(p); err != nil {
		return err
	}
	if shown != nil && shown.Expires != 0 && int64(shown.Expires) <= t.now && shown.State != view.Stub {
		if err := t.expire(shown); err != nil {
			return err
		}
	}
	for _, s := range p.slots {
		if !s.Changed {
			continue
		}
		if s.Data == nil && (s.State == view.Held || s.State == view.Stub) {
			s.Data, err = t.read(s)
			if err != nil {
				return err
			}
		}
		t.rows.Set(schema.SlotKey(p.key, s.Version), s.Encode())
		s.Changed = false
		t.loop.Newest.Note(s, t.contentBelow(p, s))
	}
	t.loop.Wants.Update(p.key, t.missingSlots(p.result.Wants, path))
	t.noteLost(p)
	t.loop.noteUnreadable(p.key, shown, t.now)
	t.noteRenewal(p, before, shown) // before schedule, which may need a timer at the same time
	t.schedule(p)
	if path == "" {
		return nil
	}
	return t.show(p, path, before, shown)
}

// nameOf returns the path's name, or an empty string if no entry of it is held.
func (t *Turn) nameOf(p *pathState) (string, error) {
	if name := p.name(); name != "" {
		return name, nil
	}
	for _, s := range p.slots {
		if err := t.load(s); err != nil {
			return "", err
		}
		if s.Known && p.name() != "" {
			return p.name(), nil
		}
	}
	return "", nil
}

// expire replaces an expired entry by its stub.
func (t *Turn) expire(s *view.Slot) error {
	c, err := s.Read(t.read)
	if err != nil {
		return t.unlessDamaged(s, err)
	}
	if err := t.free(s, false); err != nil {
		return err
	}
	t.noteErasedBytes(s)
	s.State, s.Data, s.Changed = view.Stub, c.Stub(), true
	t.release(s)
	return nil
}

// shownBefore reads the view row of a path, as it was before the turn. Without a row it returns the zero value.
func (t *Turn) shownBefore(p *pathState, path string) (none schema.Shown, err error) {
	if p.isNew || path == "" {
		return none, nil
	}
	row, _, err := schema.ReadShown(t.view, path)
	return row, err
}

// show updates the view row of a path to what is shown, and with it digest, count and feed.
func (t *Turn) show(p *pathState, path string, old schema.Shown, shown *view.Slot) error {
	var now schema.Shown
	if shown != nil {
		now = schema.Shown{Version: shown.Version, Visible: shown.Visible(t.now)}
	}
	if now == old {
		return nil
	}
	c := &t.loop.counters
	if old.Visible {
		entry, err := t.entryOf(p, old.Version)
		if err != nil {
			return err
		}
		c.ViewDigest = schema.SubDigest(c.ViewDigest, schema.DigestTerm(path, old.Version, entry))
		c.Entries--
	}
	if now.Visible {
		c.ViewDigest = schema.AddDigest(c.ViewDigest, schema.DigestTerm(path, now.Version, shown.Entry))
		c.Entries++
	}
	if shown == nil {
		t.rows.Delete(schema.ShownKey(path))
		t.feed = append(t.feed, schema.FeedItem{Kind: schema.FeedGone, Path: path}) // after a delete, too: a slow watch may not have read it
		return nil
	}
	t.rows.Set(schema.ShownKey(path), now.Encode())
	t.feed = append(t.feed, schema.FeedItem{Kind: schema.FeedShown, Key: p.key, Version: now.Version, Path: path})
	return nil
}

func (t *Turn) entryOf(p *pathState, v record.Version) (record.ID, error) {
	if s := p.find(v); s != nil {
		return s.Entry, nil
	}
	s, err := schema.NeedSlot(t.view, p.key, v)
	if err != nil {
		return record.ID{}, err
	}
	return s.Entry, nil
}
