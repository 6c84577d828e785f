package crdtstore

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"maps"
	"path"
	"slices"
	"sync"

	"syncagent/crdtstore/internal/newest"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
)

// This file reads the history by writes instead of by paths.

// Logged is a write with those of its versions that count, and whose entries this agent holds.
type Logged struct {
	Version record.Version // its index is 0
	Author  record.PublicKey
	Paths   []LoggedPath
	Unread  []Unread // only from FindWrites
}

// LoggedPath is one version of a write, without its value.
type LoggedPath struct {
	Item
	Current bool       // the path shows it, and it has not expired
	Own     bool       // syncagent wrote it for its own use: see isOwn
	Renewal bool       // it only renews the version below it
	Dropped record.HLC // of the version below it, if that has left the history; otherwise 0
}

// Unread is a version whose path this agent cannot name.
type Unread struct {
	Tags   []record.Tag
	Denied bool // this agent may not read it; otherwise the entry has left the history, or has not arrived
}

// WriteQuery selects the writes of Snapshot.Writes.
type WriteQuery struct {
	Prefixes   []string // only the versions at and below these
	Heartbeats bool     // do not leave out heartbeats and renewals; without this, some are still given
	InMemory   bool     // end where the index in memory ends, instead of reading all slots

	// Enough is optional. It reports whether the caller needs neither a write nor any earlier one. It is asked before the write is read,
	// and after each of its paths, which come in the opposite order here.
	Enough func(soFar Logged) bool
}

// firstPage is how many versions the first pass over all slots collects. Each further pass takes four times as many.
const firstPage = 64 << 10

// Writes calls fn for the writes in the history, the newest first. The newest 32,000 versions that are no heartbeats cost a few rows
// each, however large the store is. To find older ones, it reads the slots of the prefixes' paths,
// or all slots if those are many.
func (n *Snapshot) Writes(ctx context.Context, q WriteQuery, fn func(Logged) error) error {
	var tags []record.Tag
	for _, prefix := range q.Prefixes {
		tags = append(tags, n.s.network.TagOf(prefix))
	}
	anywhere, rules := slices.Contains(q.Prefixes, "/"), n.rules()
	wanted := func(s *view.Slot) bool {
		covered := anywhere || slices.ContainsFunc(s.Tags, func(t record.Tag) bool { return slices.Contains(tags, t) })
		return covered && s.Has() && n.may(s) && rules.Due(s.Version)
	}
	enough := func(soFar Logged) bool { return q.Enough != nil && q.Enough(soFar) }
	paths := sync.OnceValue(func() map[record.Tag]bool { return n.fewPaths(q.Prefixes) })

	refs, floor := n.s.loop.Newest.Descend()
	if q.Heartbeats {
		refs, floor = func(func(newest.Ref) bool) {}, ^record.HLC(0)
	}
	for page := firstPage; ; page *= 4 {
		ended, err := n.eachWrite(ctx, within(paths, refs), wanted, enough, fn)
		if err != nil || ended || floor == 0 || q.InMemory || enough(Logged{Version: record.Version{HLC: floor}}) {
			return err
		}
		older := newest.Index{Limit: page}
		err = n.scanSlotsOf(paths(), func(_ []byte, s *view.Slot) (bool, error) {
			if s.Version.HLC <= floor && older.Takes(s.Version) && wanted(s) {
				older.Add(s)
			}
			return true, ctx.Err()
		})
		if err != nil {
			return err
		}
		refs, floor = older.Descend()
	}
}

const (
	// maxNamedPaths is the most paths that Writes finds by their names. Each costs a seek, or about as much as 30 slots of a pass over all.
	maxNamedPaths = 32 << 10
	// blindLookups is how many versions Writes looks up before it lists those names, which most listings never need.
	blindLookups = 256
)

var errManyPaths = errors.New("too many paths to find by their names")

// fewPaths returns the keys of the paths at and below some prefixes, also of the deleted ones. It returns nil if they are many, or unknown.
func (n *Snapshot) fewPaths(prefixes []string) map[record.Tag]bool {
	if n.judge || slices.Contains(prefixes, "/") {
		return nil
	}
	keys := map[record.Tag]bool{}
	for _, prefix := range prefixes {
		err := n.rows(prefix, func(path string, _ schema.Shown) error {
			keys[n.s.network.PathKey(path)] = true
			if len(keys) > maxNamedPaths {
				return errManyPaths
			}
			return nil
		})
		if err != nil {
			return nil // the slots say the same, at a higher cost
		}
	}
	return keys
}

// within leaves out versions that are not at the paths of fewPaths, to save looking them up.
func within(paths func() map[record.Tag]bool, refs iter.Seq[newest.Ref]) iter.Seq[newest.Ref] {
	return func(yield func(newest.Ref) bool) {
		seen := 0
		for ref := range refs {
			seen++
			elsewhere := seen > blindLookups && paths() != nil && !paths()[ref.Path]
			if !elsewhere && !yield(ref) {
				return
			}
		}
	}
}

// scanSlotsOf calls fn for the slots of some paths, or with nil for all.
func (n *Snapshot) scanSlotsOf(paths map[record.Tag]bool, fn func(key []byte, s *view.Slot) (more bool, err error)) error {
	if paths == nil {
		return n.scanSlots(nil, nil, false, fn)
	}
	for _, key := range slices.SortedFunc(maps.Keys(paths), func(a, b record.Tag) int { return bytes.Compare(a[:], b[:]) }) {
		if err := n.scanSlots(key[:], nil, false, fn); err != nil {
			return err
		}
	}
	return nil
}

// eachWrite joins versions to writes. It reports whether enough has ended it.
func (n *Snapshot) eachWrite(ctx context.Context, refs iter.Seq[newest.Ref], wanted func(*view.Slot) bool, enough func(Logged) bool,
	fn func(Logged) error) (ended bool, _ error) {
	var w Logged
	flush := func() error {
		if len(w.Paths) == 0 {
			return ctx.Err()
		}
		slices.Reverse(w.Paths)
		return fn(w)
	}
	for ref := range refs {
		if ref.Version.Write != w.Version.Write {
			if err := flush(); err != nil {
				return false, err
			}
			w = Logged{Version: record.Version{HLC: ref.Version.HLC, Write: ref.Version.Write}}
			if enough(w) {
				return true, nil
			}
		}
		s, err := n.readSlot(ref.Path, ref.Version)
		if err != nil {
			return false, err
		}
		if s == nil || !wanted(s) {
			continue
		}
		if err := n.addPath(&w, s); err != nil {
			return false, err
		}
		if enough(w) {
			return true, nil
		}
	}
	return false, flush()
}

// FindWrites returns some writes with all their versions, the newest first. It reads the keys of all slots.
func (n *Snapshot) FindWrites(ctx context.Context, wanted func(record.ID) bool) (found []Logged, _ error) {
	var refs []newest.Ref
	err := n.view.Scan([]byte{'s'}, nil, false, func(key, _ []byte) (bool, error) {
		if at, v, ok := schema.ParseSlotKey(key); ok && wanted(v.Write) {
			refs = append(refs, newest.Ref{Version: v, Path: at})
		}
		return true, ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(refs, func(a, b newest.Ref) int { return a.Version.Compare(b.Version) })
	for _, ref := range refs {
		s, err := n.readSlot(ref.Path, ref.Version)
		if err != nil {
			return nil, err
		}
		if !s.InHistory() || !n.policy.Allowed(s.Author, s.Tags, s.Version) || !n.rules().Due(s.Version) {
			continue
		}
		if !s.Has() && !s.Erased {
			all, err := n.slots(ref.Path)
			if err != nil {
				return nil, err
			}
			if n.holdsOwn(all[0]) { // a host has taken the path back, and its renewals have pushed the version out of the history
				continue
			}
		}
		if len(found) == 0 || found[len(found)-1].Version.Write != s.Version.Write {
			found = append(found, Logged{Version: record.Version{HLC: s.Version.HLC, Write: s.Version.Write}, Author: s.Author})
		}
		if err := n.addPath(&found[len(found)-1], s); err != nil {
			return nil, err
		}
	}
	slices.Reverse(found)
	return found, nil
}

// addPath adds a slot to its write.
func (n *Snapshot) addPath(w *Logged, s *view.Slot) error {
	w.Author = s.Author
	if reads := n.policy.MayRead(n.s.self, s.Tags); !reads || !s.Has() {
		w.Unread = append(w.Unread, Unread{Tags: s.Tags, Denied: !reads})
		return nil
	}
	c, err := s.Read(n.read)
	if errors.Is(err, ErrCorrupt) { // it is being fetched again
		w.Unread = append(w.Unread, Unread{Tags: s.Tags})
		return nil
	}
	if err != nil {
		return err
	}
	below, err := n.slotBelow(s.PathKey(), s.Version)
	if err != nil {
		return err
	}
	shown, _, err := schema.ReadShown(n.view, c.Path)
	if err != nil {
		return err
	}
	p := LoggedPath{Item: n.itemFrom(s, c, false), Own: n.isOwn(s, c)}
	p.Current = shown.Version == s.Version && !c.Expired(n.now)
	p.Renewal = newest.Repeats(s, c, func() (_ *view.Slot, was view.Content) {
		if below != nil && below.Has() {
			was, _ = below.Read(n.read) // what is damaged renews nothing
		}
		return below, was
	})
	if below != nil && !below.Has() {
		p.Dropped = below.Version.HLC
	}
	w.Paths = append(w.Paths, p)
	return nil
}

// slotBelow returns the next lower version of a path that counts, or nil.
func (n *Snapshot) slotBelow(key record.Tag, above record.Version) (below *view.Slot, _ error) {
	err := n.scanSlots(key[:], schema.SlotKey(key, above), true, func(_ []byte, s *view.Slot) (more bool, _ error) {
		if s.Version != above && s.InHistory() && n.may(s) {
			s.Data = bytes.Clone(s.Data)
			below = s
		}
		return below == nil, nil
	})
	return below, err
}

// isOwn reports whether syncagent has written a version by itself: a registration, a restart lock, a step of a rollout, or a confirmation.
func (n *Snapshot) isOwn(s *view.Slot, c view.Content) bool {
	_, _, ofRollout := record.CutRollout(c.Path)
	return ofRollout || record.Reserved(c.Path) || record.Confirms(c.Path) || c.IsRegistration() || n.isLock(s, c)
}

// isLock reports whether a version is a host's value for a restart lock, or its delete. Those have no mark, but only the host itself
// writes one of these words below its own name. A host that is out may have lost that name.
func (n *Snapshot) isLock(s *view.Slot, c view.Content) bool {
	host := path.Dir(c.Path)
	if c.Path != restartlock.Path(path.Dir(host), path.Base(host)) {
		return false
	}
	named := n.policy.Alias(s.Author) == path.Base(host)
	if c.Kind == record.KindDelete {
		return named
	}
	text := string(c.Value)
	return restartlock.Parse(text).String() == text && (named || !n.policy.Live(s.Author))
}
