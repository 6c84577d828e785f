package mirrorset

import (
	"bytes"
	"maps"
	"slices"
	"sync"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// askedPaths are the paths of an erasure, which names them by their hashes.
type askedPaths struct {
	network record.NetworkID
	keys    map[record.Tag]bool
	dirs    []record.Tag               // all directories above them, by the word of the asker; empty: not known
	above   func() map[record.Tag]bool // as Set.tagsAbove returns it; its first call may read the store
}

func (s *Set) asked(keys []record.Tag) *askedPaths {
	a := &askedPaths{network: s.o.Network, keys: make(map[record.Tag]bool, len(keys))}
	for _, key := range keys {
		a.keys[key] = true
	}
	a.above = sync.OnceValue(func() map[record.Tag]bool { return s.tagsAbove(a.keys) })
	return a
}

// tagsAbove returns the tags of some paths and of all prefixes above them. Only the tags of its versions say where a path is, so one
// without versions may be anywhere. The result is nil then.
func (s *Set) tagsAbove(keys map[record.Tag]bool) map[record.Tag]bool {
	snap, err := s.o.Store.Store.Snapshot()
	if err != nil {
		return nil
	}
	defer snap.Close()
	above := map[record.Tag]bool{s.o.Network.TagOf("/"): true}
	inRowOrder := func(a, b record.Tag) int { return bytes.Compare(a[:], b[:]) } // it saves most seeks
	for _, key := range slices.SortedFunc(maps.Keys(keys), inRowOrder) {
		lists, err := snap.SlotTags(key)
		if err != nil || len(lists) == 0 {
			return nil
		}
		for _, tag := range slices.Concat(lists...) {
			above[tag] = true
		}
	}
	return above
}

// askedBy returns the paths of some items. The directories of the asker spare the store a read for each path in each round. An item
// without a version may stand for a whole prefix, so they do not say where its values are.
func (s *Set) askedBy(items []erasure.Item, dirs []record.Tag) *askedPaths {
	var keys []record.Tag
	located := len(dirs) > 0
	for _, i := range items {
		keys = append(keys, i.Path)
		located = located && i.Kind != erasure.None
	}
	a := s.asked(keys)
	a.dirs = dirs
	if located {
		above := maps.Clone(a.keys)
		for _, dir := range dirs {
			above[dir] = true
		}
		a.above = func() map[record.Tag]bool { return above }
	}
	return a
}

// has reports whether a path is one of them.
func (a *askedPaths) has(path string) bool { return a.keys[a.network.PathKey(path)] }

// mayLieBelow reports whether a prefix may cover one of them.
func (a *askedPaths) mayLieBelow(prefix string) bool {
	return prefix == "/" || a.above() == nil || a.above()[a.network.TagOf(prefix)]
}

// question returns what mirrors are asked.
func (a *askedPaths) question() *apiv1.MirrorCopiesQuestion {
	q := &apiv1.MirrorCopiesQuestion{Network: a.network[:]}
	for key := range a.keys {
		q.Keys = append(q.Keys, key[:])
	}
	dirs := a.dirs
	if len(dirs) == 0 {
		dirs = slices.Collect(maps.Keys(a.above()))
	}
	for _, dir := range dirs {
		q.Dirs = append(q.Dirs, dir[:])
	}
	return q
}
