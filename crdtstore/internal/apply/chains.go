package apply

import (
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// changeChains makes a change for the apply loop, and for all others once the turn is published.
func (t *Turn) changeChains(change chain.Change) {
	change(t.chains)
	t.changes = append(t.changes, change)
}

// addToChain adds a block to its chain. The rows h follow: most chains have no fork, and none of these rows.
func (t *Turn) addToChain(b *record.Block) {
	forked, followed := t.chains.Add(b)
	t.changes = append(t.changes, func(s *chain.State) { s.Add(b) })
	if followed != (record.Digest{}) {
		t.rows.Delete(schema.ForkKey(followed))
	}
	if forked != (record.Digest{}) {
		t.rows.Set(schema.ForkKey(forked), nil)
	}
	t.rows.Set(schema.ChainKey(chain.Of(b), b.Seq, b.Digest), schema.U64(b.Priority))
}

// dropFromChain forgets a block that is replaced.
func (t *Turn) dropFromChain(b *record.Block) {
	if _, forked := t.chains.Forks[b.Digest]; forked {
		t.changeChains(func(s *chain.State) { delete(s.Forks, b.Digest) })
		t.rows.Delete(schema.ForkKey(b.Digest))
	}
	t.rows.Delete(schema.ChainKey(chain.Of(b), b.Seq, b.Digest))
}
