package compact

import (
	"context"
	"fmt"
	"slices"

	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/record"
)

// Recant replaces the own chains that have writes from the future, and drops those writes. Unlike Renew it repeats all other writes, so it
// decides nothing about them and needs no other member.
func (c *Compactor) Recant(ctx context.Context) error {
	if why := c.doubt(); why != "" {
		return fmt.Errorf("%w: %s", apply.ErrClock, why)
	}
	if err := c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	do := func(fn func(*apply.Turn) error) error { return c.loop.RunTask(ctx, fn) }
	var own []span
	err := do(func(t *apply.Turn) error {
		own = c.ownChains(c.loop.Chains.Load())
		return t.EndChain()
	})
	if err != nil {
		return err
	}
	replaced, err := c.repeatDue(do, own)
	if err != nil {
		return err
	}
	if err := c.loop.DB.Verify(ctx); err != nil { // as in Renew
		return err
	}
	if len(replaced) > 0 {
		err := do(func(t *apply.Turn) error { return t.MarkChains(marksOf(replaced), c.loop.InForce().Generation) })
		if err != nil {
			return err
		}
	}
	_, err = c.Sweep(do)
	return err
}

// repeatDue finds the chains that have a write to recant, and publishes their other writes again.
func (c *Compactor) repeatDue(do Run, own []span) (replaced []span, err error) {
	v := c.loop.DB.View()
	defer v.Close()
	now := c.loop.Clock.Peak()
	isMark := func(w *record.Write) bool { return w.Marks(c.loop.Network) != nil } // MarkChains repeats those
	recants := func(w *record.Write) bool { return !isMark(w) && apply.Recants(w.HLC, w.Slots[0].Tags, now) }
	for _, one := range own {
		found := false
		err := eachBlock(v, []span{one}, func(b *record.Block) error {
			found = found || slices.ContainsFunc(b.Writes, recants)
			return nil
		})
		if err != nil {
			return nil, err
		}
		if found {
			replaced = append(replaced, one)
		}
	}
	again := repeater{do: do}
	err = eachBlock(v, replaced, func(b *record.Block) error {
		return again.add(slices.DeleteFunc(slices.Clone(b.Writes), func(w *record.Write) bool { return isMark(w) || recants(w) }))
	})
	if err != nil {
		return nil, err
	}
	return replaced, again.flush()
}
