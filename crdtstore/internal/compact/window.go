package compact

import (
	"bytes"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// windowWrites bounds the memory of a compaction, which is 17 bytes for each write of a window. Each window costs a pass over the store.
const windowWrites = 1 << 18

// span is a part of a chain: the blocks with these numbers and all between them.
type span struct {
	id        chain.ID
	from, end uint64
}

func eachBlock(v disk.View, spans []span, fn func(*record.Block) error) error {
	for _, s := range spans {
		if err := schema.EachBlock(v, s.id, s.from, s.end, fn); err != nil {
			return err
		}
	}
	return nil
}

// window is some consecutive blocks, with a flag for each of their writes. A pass over the store sets the flags.
type window struct {
	spans []span
	ids   []shortID // of the writes, ascending, each once
	flags []bool    // as ids
}

// shortID is the first half of a write's ID. A quarter would not do: of two needed writes that share it, one would be lost.
type shortID [16]byte

func short(id record.ID) shortID { return shortID(id[:]) }

func compareShort(a, b shortID) int { return bytes.Compare(a[:], b[:]) }

// set sets the flag of a write. It ignores writes outside the window.
func (w *window) set(write record.ID, flag bool) {
	if i, found := slices.BinarySearchFunc(w.ids, short(write), compareShort); found {
		w.flags[i] = flag
	}
}

func (w *window) flagged(write record.ID) bool {
	i, found := slices.BinarySearchFunc(w.ids, short(write), compareShort)
	return found && w.flags[i]
}

// eachWindow cuts spans into windows, and calls fn for each in order, with no flag set. Before that, it calls read for each of the
// window's blocks.
func (c *Compactor) eachWindow(v disk.View, spans []span, read func(*record.Block) error, fn func(*window) error) error {
	var w window
	flush := func() error {
		slices.SortFunc(w.ids, compareShort)
		w.ids = slices.Compact(w.ids)
		w.flags = make([]bool, len(w.ids))
		err := fn(&w)
		w = window{ids: w.ids[:0]}
		return err
	}
	for _, rest := range spans {
		last := uint64(0) // the blocks of a fork share a number, and so a window
		err := schema.EachBlock(v, rest.id, rest.from, rest.end, func(b *record.Block) error {
			if len(w.ids) >= c.WindowWrites && b.Seq > last {
				w.spans = append(w.spans, span{rest.id, rest.from, b.Seq - 1})
				rest.from = b.Seq
				if err := flush(); err != nil {
					return err
				}
			}
			last = b.Seq
			for _, write := range b.Writes {
				w.ids = append(w.ids, short(write.ID()))
			}
			return read(b)
		})
		if err != nil {
			return err
		}
		w.spans = append(w.spans, rest)
	}
	return flush()
}
