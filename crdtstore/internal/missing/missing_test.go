package missing

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"syncagent/acl"
	"syncagent/crdtstore/chunks"
	"syncagent/internal/record"
)

var network = record.NetworkID{1}

// policyOf compiles a policy in which host b is a member.
func policyOf(t *testing.T, b record.PublicKey, lines string) *acl.Policy {
	t.Helper()
	f, err := acl.Parse(fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial 1\nidentity b %s\n* peer\n%s\n", network, b, lines))
	if err != nil {
		t.Fatal(err)
	}
	return acl.CompileFile(network, f)
}

// stored is the chunks that are here.
type stored map[record.ID]bool

func (s stored) has(_ record.Tag, ids ...record.ID) bool {
	return !slices.ContainsFunc(ids, func(id record.ID) bool { return !s[id] })
}

// slotOf returns a slot of a path of its own. Its write is the newer the higher i is.
func slotOf(i int, chunks []record.ID, tags ...record.Tag) Slot {
	var path record.Tag
	binary.BigEndian.PutUint64(path[:], uint64(i))
	return Slot{PathKey: path, Version: record.Version{HLC: record.HLC(i + 1)}, Tags: append(tags, path), Chunks: chunks}
}

// TestG10_WhatNobodyHasHoldsUpNothing: very many entries, or chunks, are wanted of members that may not have them. One look for a
// member sees a bounded number of them, and yet what it may have is found, wherever it stands.
func TestG10_WhatNobodyHasHoldsUpNothing(t *testing.T) {
	t.Parallel()
	const hopeless, place = 20 * looksAtOnce, 15 * looksAtOnce
	b := record.PublicKey{2}
	policy := policyOf(t, b, "b /there read")
	for name, chunk := range map[string][]record.ID{"entries": nil, "chunks": {{7}}} {
		l := New(stored{}.has)
		var slots []Slot
		for i := range hopeless {
			if i == place {
				slots = append(slots, slotOf(i, chunk, network.Tags("/there")...))
			} else {
				slots = append(slots, slotOf(i, chunk))
			}
		}
		l.Load(slots)
		ask := func() int { return len(l.Entries(b, policy, 1, 10)) + len(l.Chunks(b, policy, 1, 10)) }
		looks := 1
		for ; ask() == 0; looks++ {
			if looks > hopeless {
				t.Fatalf("%s: what b may read is not found", name)
			}
		}
		if least := place / (looksAtOnce * looksInARow); looks < least {
			t.Errorf("%s: found by %d looks: one sees more than it may", name, looks)
		}
		l.Load([]Slot{slotOf(hopeless, chunk, network.Tags("/there")...)})
		if got := ask(); got != 1 {
			t.Errorf("%s: %d wants for b, not the newest", name, got)
		}
	}
}

// TestUpdate: a path's list follows what is missing, and what stays missing keeps its back-off.
func TestUpdate(t *testing.T) {
	t.Parallel()
	l, path := New(stored{}.has), record.Tag{1}
	version := func(v int) record.Version { return record.Version{HLC: record.HLC(v)} }
	for i, c := range []struct {
		missing []int
		anyNew  bool
	}{{[]int{9, 7, 5}, true}, {[]int{9, 7, 5}, false}, {[]int{8, 5}, true}, {[]int{5}, false}, {nil, false}} {
		var slots []Slot
		for _, v := range c.missing {
			slots = append(slots, Slot{PathKey: path, Version: version(v), Tags: []record.Tag{path}})
		}
		l.Update(path, slots)
		if i == 0 {
			l.Refused(record.PublicKey{2}, path, version(5), record.NotHere, 1)
		}
		for v := range 10 {
			if want := slices.Contains(c.missing, v); l.Has(path, version(v)) != want || want && (l.at(path, version(v)).refused != nil) != (v == 5) {
				t.Errorf("after %v: version %d is missing: %v", c.missing, v, l.Has(path, version(v)))
			}
		}
		if l.AnyNew() != c.anyNew || l.Len() != len(slots) || l.Any(path) != (len(slots) > 0) {
			t.Errorf("after %v: %d are missing, or something is new: %v", c.missing, l.Len(), !c.anyNew)
		}
	}
	if len(l.small.all) != 0 {
		t.Errorf("%d wants stay in the queue", len(l.small.all))
	}
}

// TestLastChunkComesBeforeItIsWanted: an upload may bring the chunk between the verdict of a turn and its update of the list.
func TestLastChunkComesBeforeItIsWanted(t *testing.T) {
	t.Parallel()
	l, s := New(stored{{1}: true}.has), slotOf(1, []record.ID{{1}})
	l.Came(chunks.Ref{Path: s.PathKey, ID: record.ID{1}}, 1)
	l.Update(s.PathKey, []Slot{s})
	if at, ok := l.NextAgain(); !ok || at != (Look{s.PathKey, s.Version}) {
		t.Error("the path is not judged again")
	}
}

// TestChunksAreAskedOnce: a chunk is asked of one member at a time, and of the next one when it was refused or did not come.
func TestChunksAreAskedOnce(t *testing.T) {
	t.Parallel()
	b, c := record.PublicKey{2}, record.PublicKey{3}
	policy := policyOf(t, b, "identity c "+c.String()+"\nb /p read\nc /p read")
	here := stored{{1}: true}
	l, s := New(here.has), slotOf(1, []record.ID{{1}, {2}, {3}}, network.Tags("/p")...)
	l.Update(s.PathKey, []Slot{s})
	if l.AnyAgain() || len(l.Chunks(b, policy, 1, 1)) != 1 {
		t.Fatal("the value is whole, or no chunk is asked for")
	}
	got := l.Chunks(c, policy, 1, 9)
	if len(got) != 1 || got[0].Chunk != (record.ID{3}) {
		t.Fatalf("c is asked for %v, want the third chunk", got)
	}
	l.Unanswered(got...)
	if got := l.Chunks(b, policy, 1, 9); len(got) != 1 {
		t.Errorf("b is asked for %d chunks that c did not send, want 1", len(got))
	}
	if got := l.Chunks(c, policy, 1+askChunkAgain, 9); len(got) != 2 {
		t.Errorf("%d chunks are asked for when none came, want 2", len(got))
	}
	for _, id := range []record.ID{{2}, {3}} {
		here[id] = true
		l.Came(chunks.Ref{Path: s.PathKey, ID: id}, 1)
		if whole := len(here) == 3; l.AnyAgain() != whole {
			t.Errorf("with %d of 3 chunks the path is judged again: %v", len(here), !whole)
		}
	}
}

// TestVersionsShareChunks: a chunk that two versions of a path lack is asked for once, and again when it did not come, also if the
// version that it was asked for is no longer missing.
func TestVersionsShareChunks(t *testing.T) {
	t.Parallel()
	b, c := record.PublicKey{2}, record.PublicKey{3}
	policy := policyOf(t, b, "identity c "+c.String()+"\nb /p read\nc /p read")
	l, older := New(stored{}.has), slotOf(1, []record.ID{{7}}, network.Tags("/p")...)
	newer := older
	newer.Version.HLC++
	l.Update(older.PathKey, []Slot{newer, older})
	l.Refused(c, newer.PathKey, newer.Version, record.NotHere, 1) // from now on the older version may be asked for, too
	got := l.Chunks(b, policy, 1, 9)
	if len(got) != 1 || len(l.Chunks(c, policy, 1, 9)) != 0 {
		t.Fatalf("b is asked for %v, want one chunk, and c for none", got)
	}
	l.Update(older.PathKey, []Slot{older})
	l.Unanswered(got...)
	if got := l.Chunks(c, policy, 1, 9); len(got) != 1 {
		t.Errorf("c is asked for %d chunks that b did not send, want 1", len(got))
	}
}

// TestManyLargeValues: however many large values are missing, they become complete one by one, and chunks that others are asked
// for do not hide the rest.
func TestManyLargeValues(t *testing.T) {
	t.Parallel()
	const values = 4 * looksAtOnce
	b, c := record.PublicKey{2}, record.PublicKey{3}
	policy := policyOf(t, b, "identity c "+c.String()+"\nb /p read\nc /p read")
	l, slots := New(stored{}.has), make([]Slot, values)
	for i := range slots {
		slots[i] = slotOf(i, []record.ID{{1}, {2}, {3}}, network.Tags("/p")...)
	}
	l.Load(slots)
	first, then := l.Chunks(b, policy, 1, 2), l.Chunks(b, policy, 1, 1)
	if len(first) != 2 || len(then) != 1 || then[0].Version != first[0].Version {
		t.Fatalf("after %v b is asked for %v, not for the rest of the same value", first, then)
	}
	asked := append(first, then...)
	for more := l.Chunks(c, policy, 1, 3*values); len(asked) < 3*values; more = l.Chunks(c, policy, 1, 3*values) {
		if len(more) == 0 {
			t.Fatalf("%d of %d chunks are asked for", len(asked), 3*values)
		}
		asked = append(asked, more...)
	}
	for _, one := range []record.ChunkWant{asked[0], asked[len(asked)/2], asked[len(asked)-1]} {
		l.Unanswered(one)
		if got := l.Chunks(b, policy, 1, 9); len(got) != 1 || got[0] != one {
			t.Errorf("b is asked for %v, want the one chunk that nobody else is asked for", got)
		}
	}
}
