package crdtstore

import (
	"encoding/base32"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// TestStoreOfAnEarlierVersionIsUpgraded holds that the rows of heads of earlier versions become ours in one commit, also after
// one that failed.
func TestStoreOfAnEarlierVersionIsUpgraded(t *testing.T) {
	t.Parallel()
	for version := byte(1); version < schema.Version; version++ {
		forked, a, b, c := three(t, 1)
		for _, x := range []*node{a, b, c} {
			x.put("/"+x.name, "1")
		}
		first := forked.forge(testKey("c"), 7, 1, record.Digest{}, 2, []record.Digest{forked.genesisDigest()})
		prev := record.DigestOf(first)
		for _, link := range []record.Digest{prev, forked.genesisDigest()} { // other links: another block
			second := forked.forge(testKey("c"), 7, 2, prev, 3, []record.Digest{link})
			if res, err := a.Ingest(t.Context(), b.self, []record.Parcel{{Block: first}, {Block: second}}); err != nil || res.Invalid != nil {
				t.Fatalf("%+v, %v", res, err)
			}
		}
		meet(a, b, c)
		heads, mem := a.Heads(), a.disk
		a.stop()
		want := maps.Collect(rowsOf(mem))
		asVersion(t, mem, version, heads)

		failed := errors.New("no room")
		mem.before = func(string) error { return failed }
		n := &testNet{t: t, id: a.network, genesis: record.Genesis{Admins: a.options.Admins}, clock: a.clock.testClock, rand: rand.New(rand.NewPCG(1, 2))}
		o := n.options("a")
		o.kv, o.chunks = mem, mem.chunks
		if _, err := Open(o); !errors.Is(err, failed) {
			t.Fatalf("a commit that failed: %v", err)
		}
		mem.before = nil
		a = n.start("a", mem)
		got := maps.Collect(rowsOf(mem))
		for k, value := range want {
			if (k[0] == 'h' || k == string(schema.IdentityKey)) && got[k] != value {
				t.Errorf("version %d: row %q is %q, was %q", version, k, got[k], value)
			}
		}
		for k := range got {
			if _, present := want[k]; k[0] == 'c' || k[0] == 'q' || k[0] == 'h' && !present {
				t.Errorf("version %d: row %q is left", version, k)
			}
		}
		if got := a.Heads(); !slices.Equal(got, heads) {
			t.Errorf("version %d: heads %v, were %v", version, got, heads)
		}
		a.put("/a", "2")
		meet(a, b, c)
		if b.get("/a") != "2" || a.BlockDigest() != b.BlockDigest() {
			t.Errorf("version %d: b shows %s", version, b.get("/a"))
		}
	}
}

// asVersion makes the rows what they were in an earlier version. Versions 3 and 4 named the chains, too, whose end is a head. Before,
// a block that another one links to was no head.
func asVersion(t *testing.T, mem *memKV, version byte, heads []record.Digest) {
	t.Helper()
	r := disk.NewRows()
	for k, value := range rowsOf(mem) {
		switch {
		case k[0] == 'h' && version < 3:
			r.Delete([]byte(k))
		case k[0] == 'o' && (version == 3 || version == 4):
			id, _, _, _ := schema.ParseChainKey([]byte(k))
			r.Set(schema.Key('h', id.Origin[:], schema.U64(id.Incarnation)), nil)
		case k[0] == 's' && version == 5: // all slots, which is more than it named; 0x10 marked a lost chunk
			r.Set([]byte("k"+k[1:]), nil)
			r.Set([]byte("n"+k[1:]), nil)
			r.Set([]byte(k), slices.Concat([]byte(value[:64]), []byte{value[64] | 0x10}, []byte(value[65:])))
		case k == string(schema.IdentityKey):
			r.Set([]byte(k), append([]byte{0, 0, 0, version}, value[4:]...))
		}
	}
	switch version {
	case 1:
		r.Set([]byte("c/crdt_version"), []byte{2})
		r.Set([]byte("c/h"+"/"+base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(heads[0].CID()[2:])), []byte{2})
	case 2:
		r.Set([]byte("c/crdt_version"), []byte{2})
		r.Set(schema.Key('h', heads[0][:]), nil)
		r.Set(schema.Key('q', heads[0][:]), nil)
	}
	if err := mem.Commit(r); err != nil {
		t.Fatal(err)
	}
}

// rowsOf returns all rows of a mem.
func rowsOf(mem *memKV) func(yield func(k, value string) bool) {
	return func(yield func(k, value string) bool) {
		v := mem.View()
		defer v.Close()
		_ = v.Scan(nil, nil, false, func(k, value []byte) (bool, error) { // fn returns no error
			return yield(string(k), string(value)), nil
		})
	}
}

// TestStartFindsWhatIsMissing holds that no row needs to list what is missing, and that those of version 5 which did are removed.
func TestStartFindsWhatIsMissing(t *testing.T) {
	t.Parallel()
	for _, version := range []byte{5, schema.Version} {
		n, a, b, _ := three(t, 1)
		large := func(seed uint64) string { return largeValue(seed, 2*record.ChunkSize) }
		a.putLarge("/older", large(1))
		meet(a, b)
		b.fetchChunks(a)
		lost := b.disk.chunks.refs()[0]
		a.put("/older", "replaced")
		a.putLarge("/shown", large(2))
		meet(a, b)
		b.fetchChunks(a)
		a.putLarge("/coming", large(3))
		meet(a, b)
		a.put("/entry", "late")
		err := a.Missing(t.Context(), b.Vector(a.self), b.self, func(p record.Parcel) error {
			_, err := b.Ingest(t.Context(), a.self, []record.Parcel{{Block: p.Block}})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		b.stop()
		delete(b.disk.chunks.files, lost)
		delete(b.disk.chunks.files, chunks.Ref{Path: n.id.PathKey("/shown"), ID: record.ChunkID([]byte(large(2)[:record.ChunkSize]))})
		asVersion(t, b.disk, version, nil)

		b = n.start("b", b.disk)
		if got := b.Stats(); got.Missing != 4 || got.Unready != 2 || got.Entries != 2 {
			t.Errorf("version %d: %d values are missing, %d writes wait and %d paths are shown; want 4, 2 and 2", version, got.Missing, got.Unready, got.Entries)
		}
		b.fetch(a)
		if got := b.fetchChunks(a); got != 4 || b.Stats().Missing != 0 || b.tree() != a.tree() {
			t.Errorf("version %d: %d chunks were fetched, want 4; %d values are missing", version, got, b.Stats().Missing)
		}
		eventually(t, "retired rows are removed", func() bool {
			for k := range rowsOf(b.disk) {
				if strings.Contains(schema.Retired, k[:1]) || k == string(schema.ScrubKey) {
					return false
				}
			}
			return true
		})
	}
}
