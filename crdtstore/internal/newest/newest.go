// Package newest orders the newest versions of a store by time, so that the log of changes costs as much beside a million values as
// beside a thousand. The rows have no such order, and heartbeats fill the change feed within hours.
//
// An Index lives in memory. The pass over all slots at the start fills it, and each turn keeps it up to date. It only saves work: a
// reader looks each version up in its snapshot, and reads all slots to find those below the floor.
package newest

import (
	"cmp"
	"iter"
	"sync"
	"time"

	"github.com/tidwall/btree"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// usualLimit is the number of versions in an Index without a Limit. They take about 3 MB.
const usualLimit = 32 << 10

// Ref names a slot.
type Ref struct {
	Version record.Version
	Path    record.Tag
}

// Index has the newest of the versions that were added. The zero value is empty. It is safe for concurrent use.
type Index struct {
	Limit int // optional; set it before the first call

	mu    sync.Mutex
	refs  *btree.BTreeG[Ref]
	floor record.HLC // versions up to this time may be missing; 0: none is
}

func (x *Index) tree() *btree.BTreeG[Ref] {
	if x.refs == nil {
		older := func(a, b Ref) bool { return a.Version.Compare(b.Version) < 0 }
		x.refs = btree.NewBTreeGOptions(older, btree.Options{NoLocks: true})
	}
	return x.refs
}

// Takes reports whether a version is new enough for the index.
func (x *Index) Takes(v record.Version) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return v.HLC > x.floor
}

// Add adds a slot. The oldest one makes room.
func (x *Index) Add(s *view.Slot) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if s.Version.HLC <= x.floor {
		return
	}
	refs := x.tree()
	refs.Set(Ref{s.Version, s.PathKey()})
	if refs.Len() > cmp.Or(x.Limit, usualLimit) {
		oldest, _ := refs.PopMin()
		x.floor = max(x.floor, oldest.Version.HLC)
	}
}

// Remove removes a slot.
func (x *Index) Remove(s *view.Slot) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.tree().Delete(Ref{Version: s.Version})
}

// Note adds a slot whose entry is held, unless the entry is in its row and is a heartbeat. It removes any other. Below is as for Repeats.
func (x *Index) Note(s *view.Slot, below Below) {
	switch {
	case !s.Has():
		x.Remove(s)
	case !x.Takes(s.Version):
	case isHeartbeat(s, below):
		x.Remove(s)
	default:
		x.Add(s)
	}
}

// Descend returns the versions above the floor, the newest first, and the floor. Later changes of the index do not affect them.
func (x *Index) Descend() (iter.Seq[Ref], record.HLC) {
	x.mu.Lock()
	defer x.mu.Unlock()
	refs, floor := x.tree().Copy(), x.floor
	return func(yield func(Ref) bool) {
		refs.Reverse(func(r Ref) bool { return r.Version.HLC > floor && yield(r) })
	}, floor
}

// Below returns the slot below another one at its path, or nil, and the content of that slot, which is zero if it is not at hand.
type Below func() (*view.Slot, view.Content)

func isHeartbeat(s *view.Slot, below Below) bool {
	if s.Known && s.Expires == 0 {
		return false
	}
	c := InRow(s)
	return c.Entry != nil && c.Expires != 0 && (c.IsRegistration() || Repeats(s, c, below))
}

// InRow returns the content in the Data of a slot, or zero. It is not hashed, because badger has checked the row.
func InRow(s *view.Slot) view.Content {
	c := view.Content{Raw: s.Data, IsStub: s.State == view.Stub}
	switch s.State {
	case view.Held:
		c.Entry, _ = record.ParseEntry(s.Data)
	case view.Stub:
		c.Entry, _, _, _ = record.ParseStub(s.Data)
	}
	return c
}

const (
	// shortTTL is the longest TTL with which a version counts as a renewal when the version below it has left the history. The
	// history keeps only the ends of a run of renewals.
	shortTTL = time.Hour
	// sameTTL is how much the TTLs of a value and its renewal may differ.
	sameTTL = 5 * time.Minute
)

// Repeats reports whether a slot with this content only renews the one below it: its author has put the same value with the same TTL
// again, before that expired.
func Repeats(s *view.Slot, c view.Content, below Below) bool {
	if c.Expires == 0 {
		return false
	}
	last, was := below()
	switch {
	case last == nil || last.Author != s.Author:
		return false
	case !last.Has():
		return ttlOf(s, c) <= shortTTL
	case was.Entry == nil || was.Expires == 0 || was.Expired(s.Version.HLC.Milli()):
		return false
	}
	return c.Mode == was.Mode && (ttlOf(s, c)-ttlOf(last, was)).Abs() <= sameTTL && c.SameValue(was)
}

func ttlOf(s *view.Slot, c view.Content) time.Duration {
	return c.ExpiresAt().Sub(s.Version.HLC.Time())
}
