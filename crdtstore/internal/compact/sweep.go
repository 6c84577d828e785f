package compact

import (
	"maps"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/record"
)

// dropRows is how many rows are deleted in one turn, but for those of a large block.
const dropRows = 300

// Sweep drops what the marks replace, a chain at a time. It returns the bytes of blocks that went.
func (c *Compactor) Sweep(do Run) (freed int64, err error) {
	var chains map[chain.ID]uint64
	swept := maps.Clone(c.swept) // the turn may come after this function has returned
	err = do(func(t *apply.Turn) error {
		chains = t.BeginSweep(swept)
		return nil
	})
	if err != nil || len(chains) == 0 {
		return 0, err
	}
	v := c.loop.DB.View()
	defer v.Close()
	for id, replaced := range chains {
		size, err := c.sweepChain(do, v, id, replaced)
		freed += size
		if err != nil {
			return freed, err
		}
	}
	return freed, do(func(t *apply.Turn) error { t.EndSweep(); return nil })
}

func (c *Compactor) sweepChain(do Run, v disk.View, id chain.ID, replaced uint64) (freed int64, err error) {
	elsewhere, err := c.writesElsewhere(v, id, replaced)
	if err != nil {
		return 0, err
	}
	isElsewhere := func(write record.ID) bool {
		_, found := slices.BinarySearch(elsewhere, shortID(write))
		return found
	}
	left := false
	var piece []*record.Block
	rows := 0
	flush := func() error {
		blocks := piece
		piece, rows = nil, 0
		return do(func(t *apply.Turn) error {
			for _, b := range blocks {
				dropped, err := t.DropBlock(b, isElsewhere, c.caughtUp.Load())
				if err != nil {
					return err
				}
				if dropped {
					freed += int64(len(b.Raw))
				}
				left = left || !dropped
			}
			return nil
		})
	}
	err = schema.EachBlock(v, id, 1, replaced, func(b *record.Block) error {
		piece = append(piece, b)
		rows += 2 + b.SlotCount()
		if rows < dropRows {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	if err != nil || left {
		return freed, err
	}
	err = do(func(t *apply.Turn) error { t.DropChain(id, replaced); return nil })
	if err == nil {
		c.swept[id] = replaced
	}
	return freed, err
}

// writesElsewhere returns the first bytes of the IDs of writes that other chains hold, in ascending order. Only writes that
// clients signed stand in chains of several origins.
func (c *Compactor) writesElsewhere(v disk.View, of chain.ID, replaced uint64) (found []uint64, err error) {
	relayed := false
	err = schema.EachBlock(v, of, 1, replaced, func(b *record.Block) error {
		relayed = relayed || slices.ContainsFunc(b.Writes, func(w *record.Write) bool { return w.Sig != nil })
		return nil
	})
	if err != nil {
		return nil, err
	}
	d := c.loop.Chains.Load()
	for id, end := range d.Ends {
		from := d.Marks[id].Seq + 1
		if id.Origin != of.Origin && !relayed || end.Seq < from {
			continue
		}
		err := schema.EachBlock(v, id, from, end.Seq, func(b *record.Block) error {
			for _, w := range b.Writes {
				if id.Origin == of.Origin || w.Sig != nil {
					found = append(found, shortID(w.ID()))
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(found)
	return found, nil
}
