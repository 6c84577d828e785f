package apply

import (
	"encoding/binary"
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/schema/schematest"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

var seeds = flag.Int("seeds", 50, "random histories of chains")

// TestRowsOfForks holds that the rows name the forks after every turn, that an upgrade finds the same, and that the heads which
// others are told are the blocks that no other one follows.
func TestRowsOfForks(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for seed := range uint64(*seeds) {
		rng := rand.New(rand.NewPCG(seed, 7))
		mem, chains := rowMap{}, chain.New()
		var shared chain.Shared
		shared.Store(chains)
		var blocks []*record.Block
		heads := make(map[record.Digest]bool)
		for number := range 40 {
			turn := &Turn{chains: chains, rows: disk.NewRows()}
			for range 1 + rng.IntN(4) {
				b := randomBlock(rng, blocks)
				blocks = append(blocks, b)
				turn.addToChain(b)
				turn.rows.Set(schema.BlockKey(b.Digest), b.Raw)
				delete(heads, b.Prev)
				heads[b.Digest] = true
			}
			mem.commit(turn.rows)
			shared.Update(turn.changes)
			err := schematest.CheckChains(mem, chains)
			if got, want := shared.Heads(), slices.SortedFunc(maps.Keys(heads), chain.Compare); err != nil || !slices.Equal(got, want) {
				t.Fatalf("seed %d, turn %d: heads %v, want %v; %v", seed, number, got, want, err)
			}
		}
	}
}

// TestRowsOfReplacedChains holds that a restart finds the heads that others were told, also when some replaced blocks were dropped
// and others had to stay.
func TestRowsOfReplacedChains(t *testing.T) {
	t.Parallel()
	for seed := range uint64(*seeds) {
		rng := rand.New(rand.NewPCG(seed, 8))
		mem, chains := rowMap{}, chain.New()
		var shared chain.Shared
		shared.Store(chains)
		var blocks []*record.Block
		for number := range 80 {
			turn := &Turn{loop: &Loop{}, chains: chains, rows: disk.NewRows()}
			b := randomBlock(rng, blocks)
			id := chain.Of(b)
			mark := chains.Marks[id]
			switch {
			case rng.IntN(8) == 0:
				mark.Seq += 1 + uint64(rng.IntN(4))
				turn.changeChains(func(s *chain.State) { s.Replace(id, mark) })
				turn.rows.Set(schema.MarkKey(id), append(schema.U64(mark.Seq), schema.U64(0)...))
			case rng.IntN(8) == 0:
				before := len(blocks)
				blocks = slices.DeleteFunc(blocks, func(o *record.Block) bool {
					if chain.Of(o) != id || !mark.Covers(o.Seq) || rng.IntN(3) == 0 {
						return false
					}
					turn.dropFromChain(o)
					turn.rows.Delete(schema.BlockKey(o.Digest))
					return true
				})
				if len(blocks) < before && !slices.ContainsFunc(blocks, func(o *record.Block) bool { return chain.Of(o) == id }) {
					turn.DropChain(id, mark.Seq)
				}
			case !mark.Covers(b.Seq):
				blocks = append(blocks, b)
				turn.addToChain(b)
				turn.rows.Set(schema.BlockKey(b.Digest), b.Raw)
			}
			mem.commit(turn.rows)
			shared.Update(turn.changes)
			err := schematest.CheckChains(mem, chains)
			if got, want := shared.Heads(), chains.Clone().Heads(); err != nil || !slices.Equal(got, want) {
				t.Fatalf("seed %d, turn %d: others are told the heads %v, want %v; %v", seed, number, got, want, err)
			}
		}
	}
}

// randomBlock makes a block of one of three origins that continues its chain, or forks it.
func randomBlock(rng *rand.Rand, blocks []*record.Block) *record.Block {
	u := &record.Bundle{Origin: record.PublicKey{byte(1 + rng.IntN(3))}, Seq: 1, Sig: make([]byte, 64)}
	binary.BigEndian.PutUint64(u.Sig, rng.Uint64())
	var held []*record.Block
	for _, o := range blocks {
		if o.Origin == u.Origin {
			held = append(held, o)
		}
	}
	if len(held) > 0 && rng.IntN(8) > 0 {
		prev := held[len(held)-1]
		if rng.IntN(4) == 0 {
			prev = held[rng.IntN(len(held))]
		}
		u.Seq, u.Prev = prev.Seq+1, prev.Digest
	}
	b, err := record.ParseBlock(record.EncodeBlock([]record.Digest{{1}}, 2, u.Encode()))
	if err != nil {
		panic(err)
	}
	return b
}

// rowMap is a disk.View of a few rows in memory.
type rowMap map[string][]byte

func (m rowMap) commit(r *disk.Rows) {
	maps.Insert(m, r.All())
	maps.DeleteFunc(m, func(_ string, value []byte) bool { return value == nil })
}

func (m rowMap) Get(key []byte) ([]byte, bool, error) {
	value, ok := m[string(key)]
	return value, ok, nil
}

func (m rowMap) Scan(prefix, start []byte, down bool, fn func(key, value []byte) (bool, error)) error {
	var keys []string
	for k := range m {
		reached := start == nil || !down && k >= string(start) || down && k <= string(start)
		if reached && strings.HasPrefix(k, string(prefix)) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	if down {
		slices.Reverse(keys)
	}
	for _, k := range keys {
		if more, err := fn([]byte(k), m[k]); err != nil || !more {
			return err
		}
	}
	return nil
}

func (rowMap) Close() {}
