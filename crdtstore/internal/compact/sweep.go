package compact

import (
	"cmp"
	"maps"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/chain"
	"syncagent/internal/record"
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
	step := Progress{Doing: "dropping", Unit: "blocks"}
	for id, replaced := range chains {
		step.Total += int64(replaced - swept[id]) // too many if an earlier sweep dropped a part of them
	}
	c.begin(step)
	v := c.loop.DB.View()
	defer v.Close()
	caughtUp := c.caughtUp()
	if c.checkClock() != nil {
		caughtUp = 0 // so nothing that is shown goes
	}
	for _, id := range slices.SortedFunc(maps.Keys(chains), olderFirst) {
		size, err := c.sweepChain(do, v, id, chains[id], caughtUp)
		freed += size
		if err != nil {
			return freed, err
		}
	}
	return freed, do(func(t *apply.Turn) error { t.EndSweep(); return nil })
}

// olderFirst orders chains by their beginning: a delete can go only after the versions that it hides.
func olderFirst(a, b chain.ID) int {
	return cmp.Or(cmp.Compare(a.Incarnation, b.Incarnation), record.CompareKeys(a.Origin, b.Origin))
}

func (c *Compactor) sweepChain(do Run, v disk.View, id chain.ID, replaced uint64, caughtUp int64) (freed int64, err error) {
	at := apply.SweepTimes{CaughtUp: caughtUp}
	findMark := func(w *record.Write) {
		replaces := func(m record.Mark) bool { return m.Incarnation == id.Incarnation && m.Seq >= replaced }
		if slices.ContainsFunc(w.Marks(c.loop.Network), replaces) {
			at.Marked = min(cmp.Or(at.Marked, w.HLC.Milli()), w.HLC.Milli())
		}
	}
	left := false
	var relayed []record.ID // in the present window
	read := func(b *record.Block) error {
		for _, w := range b.Writes {
			if w.Sig != nil {
				relayed = append(relayed, w.ID())
			}
		}
		return nil
	}
	err = c.eachWindow(v, []span{{id, 1, replaced}}, read, func(w *window) error {
		if err := c.flagElsewhere(v, w, id.Origin, false, findMark); err != nil {
			return err
		}
		// The chain of every invited host has its admission, and repeats it. That is no reason to read all blocks.
		if slices.ContainsFunc(relayed, func(write record.ID) bool { return !w.flagged(write) }) {
			if err := c.flagElsewhere(v, w, id.Origin, true, findMark); err != nil {
				return err
			}
		}
		relayed = relayed[:0]
		size, stays, err := c.sweepWindow(do, v, *w, at)
		freed, left = freed+size, left || stays
		return err
	})
	if err != nil || left {
		return freed, err
	}
	err = do(func(t *apply.Turn) error { t.DropChain(id, replaced); return nil })
	if err == nil {
		c.swept[id] = replaced
	}
	return freed, err
}

// sweepWindow drops the blocks of a window, but not the flagged writes. It reports whether a block is left. It takes a copy of the
// window, because a turn may come after it has returned.
func (c *Compactor) sweepWindow(do Run, v disk.View, w window, at apply.SweepTimes) (freed int64, left bool, err error) {
	var piece []*record.Block
	rows := 0
	flush := func() error {
		blocks := piece
		piece, rows = nil, 0
		var size int64
		var stays bool
		err := do(func(t *apply.Turn) error {
			for _, b := range blocks {
				dropped, err := t.DropBlock(b, w.flagged, at)
				if err != nil {
					return err
				}
				if dropped {
					size += int64(len(b.Raw))
				}
				stays = stays || !dropped
			}
			return nil
		})
		if err != nil { // the turn may still be running
			return err
		}
		freed += size
		left = left || stays
		return nil
	}
	err = eachBlock(v, w.spans, func(b *record.Block) error {
		c.count()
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
	return freed, left, err
}

// flagElsewhere flags the writes of a window that also stand in a block which is not replaced. It looks at the chains of their origin or,
// with foreign set, at all others. Only writes that clients signed can stand there. It shows each write of the origin's chains to see.
func (c *Compactor) flagElsewhere(v disk.View, w *window, origin record.PublicKey, foreign bool, see func(*record.Write)) error {
	var others []span
	d := c.loop.Chains.Load()
	for id, end := range d.Ends {
		from := d.Marks[id].Seq + 1
		if (id.Origin != origin) == foreign && end.Seq >= from {
			others = append(others, span{id, from, end.Seq})
		}
	}
	return eachBlock(v, others, func(b *record.Block) error {
		for _, write := range b.Writes {
			if b.Origin == origin {
				see(write)
			}
			if b.Origin == origin || write.Sig != nil {
				w.set(write.ID(), true)
			}
		}
		return nil
	})
}
