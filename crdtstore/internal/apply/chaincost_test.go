package apply

import (
	"crypto/sha256"
	"fmt"
	"runtime"
	"testing"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// chainsOf returns the state of a DAG with so many chains: one for each start of each host, until its history is replaced.
func chainsOf(count int) *chain.State {
	d := chain.New()
	for i := range count {
		id := chain.ID{Origin: record.PublicKey(sha256.Sum256(fmt.Append(nil, i/8))), Incarnation: uint64(i)}
		last := record.Digest(sha256.Sum256(fmt.Append(nil, "block", i)))
		d.Ends[id] = chain.End{Seq: 1, Digest: last}
	}
	return d
}

// TestWriteCostsTheSameWithManyChains counts the bytes that a write allocates until others can be told of it. They must not grow with
// the hosts of the network, nor with how often they were started.
func TestWriteCostsTheSameWithManyChains(t *testing.T) {
	const writes = 100
	cost := func(chains int) uint64 {
		var shared chain.Shared
		last := chainsOf(chains)
		shared.Store(last)
		shared.Digest()
		id := chain.ID{Incarnation: 1}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range uint64(writes) {
			b := &record.Block{Bundle: &record.Bundle{Incarnation: id.Incarnation, Seq: i + 1}, Digest: sha256.Sum256(schema.U64(i + 1))}
			if i > 0 {
				b.Prev = sha256.Sum256(schema.U64(i))
			}
			turn := &Turn{chains: last, rows: disk.NewRows()}
			turn.addToChain(b)
			shared.Update(turn.changes)
			shared.Digest()
		}
		runtime.ReadMemStats(&after)
		if got, want := shared.Digest(), record.LinksDigest(last.Clone().Heads()); got != want {
			t.Errorf("%d chains: digest %x, want %x", chains, got, want)
		}
		return (after.TotalAlloc - before.TotalAlloc) / writes
	}
	few, many := cost(10), cost(20_000)
	if many > 2*few+10_000 { // the list of heads grows once
		t.Errorf("a write allocates %d bytes with 10 chains, and %d with 20,000", few, many)
	}
}
