package compact

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/fault"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/record"
)

// An agent replaces its chains: it publishes those of its writes that still count once more, unchanged, in a new chain, and
// then the marks for the others. Writes that come meanwhile stand in the new chain, too. A crash leaves a chain without marks,
// which the next renewal replaces with the rest.

// Run has the apply loop do something in a turn of its own.
type Run func(do func(*apply.Turn) error) error

// ownChain is the part of an own chain that is not replaced yet.
type ownChain struct {
	id        chain.ID
	from, end uint64
}

// ownChains returns the own chains with blocks that are not replaced, the oldest first.
func (c *Compactor) ownChains(d *chain.State) (chains []ownChain) {
	for id, end := range d.Ends {
		if replaced := d.Marks[id].Seq; id.Origin == c.loop.Self && end.Seq > replaced {
			chains = append(chains, ownChain{id, replaced + 1, end.Seq})
		}
	}
	slices.SortFunc(chains, func(a, b ownChain) int { return cmp.Compare(a.id.Incarnation, b.id.Incarnation) })
	return chains
}

// Renew replaces all own chains. It ends them before it looks at what is needed: a write that came between the two would be lost.
func (c *Compactor) Renew(ctx context.Context, do Run) error {
	var chains []ownChain
	err := do(func(t *apply.Turn) error {
		if stays := c.mayRenew(); stays != nil {
			return t.Refuse(stays)
		}
		chains = c.ownChains(c.loop.Chains.Load())
		return t.EndChain()
	})
	if err != nil || len(chains) == 0 {
		return err
	}
	needed, err := c.Needed(ctx)
	if err != nil {
		return err
	}
	v := c.loop.DB.View()
	defer v.Close()
	var next apply.NextBlock
	flush := func() error {
		writes := next.Writes
		next = apply.NextBlock{}
		if len(writes) == 0 {
			return nil
		}
		return do(func(t *apply.Turn) error {
			_, err := t.MakeBlock(writes)
			return err
		})
	}
	err = c.eachOwn(v, chains, func(w *record.Write) error {
		short := shortID(w.ID())
		if !needed.has(short) || fault.Planted("renew-less") && short%8 == 0 {
			return nil
		}
		delete(needed.ids, short) // after a renewal that was cut off, two chains have a write
		if !next.Fits(w) {
			if err := flush(); err != nil {
				return err
			}
		}
		next.Add(w)
		return nil
	})
	if err == nil {
		err = flush()
	}
	if err != nil {
		return err
	}
	var marks []record.Mark
	for _, own := range chains {
		marks = append(marks, record.Mark{Incarnation: own.id.Incarnation, Seq: own.end})
	}
	return do(func(t *apply.Turn) error {
		fault.Point("history.renewed")
		return t.MarkChains(marks, needed.generation)
	})
}

// eachOwn calls fn for the writes in own chains, but not for marks.
func (c *Compactor) eachOwn(v disk.View, chains []ownChain, fn func(*record.Write) error) error {
	for _, own := range chains {
		err := schema.EachBlock(v, own.id, own.from, own.end, func(b *record.Block) error {
			for _, w := range b.Writes {
				if w.Marks(c.loop.Network) != nil {
					continue
				}
				if err := fn(w); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// mayRenew reports why this agent cannot say which of its writes count, or should not, and nil if it can.
func (c *Compactor) mayRenew() error {
	policy := c.loop.Policy()
	_, wrongClock := c.loop.ClockAhead()
	switch {
	case !policy.Member(c.loop.Self):
		return fmt.Errorf("%w: this agent is no member", ErrStays)
	case wrongClock != "":
		return fmt.Errorf("%w: the clock is wrong", ErrStays)
	case !c.peers.gone(c.loop.Clock.Milli()) && policy.Format() < record.LastFormat:
		return fmt.Errorf("%w: a member that runs an earlier version was here in the last seven days; install this version there", ErrStays)
	case c.caughtUp.Load() < c.loop.Opened && len(policy.Members()) > 1:
		return fmt.Errorf("%w: no other member was reached since the start", ErrStays)
	}
	return nil
}
