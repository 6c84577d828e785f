package schema

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/internal/record"
)

// chainBatch is how many rows of a chain are read at once.
const chainBatch = 256

// Order goes through the blocks of several chains in ascending height. Among those of one height the oldest chains of all origins come
// first: that of an invited host admits it, and the receiver judges admissions best all at once.
type Order struct {
	chains []*chainReader // that have blocks left; the one with the next block is the last
}

// chainReader reads the rows o of one chain.
type chainReader struct {
	id    chain.ID
	later int         // 0 for the oldest chain of its origin, else 1
	until uint64      // number of its last block
	rows  []chain.End // read and not returned
	next  []byte      // key of the row after these; nil: there is none
}

// NewOrder returns the blocks after those that are held, up to the given ends. So an own block that is committed but not synced
// does not leave the host.
func NewOrder(v disk.View, ends map[chain.ID]chain.End, held map[chain.ID]uint64) (*Order, error) {
	var lacked []chain.ID
	for id, end := range ends {
		if end.Seq > held[id] {
			lacked = append(lacked, id)
		}
	}
	slices.SortFunc(lacked, func(a, b chain.ID) int { return cmp.Compare(a.Incarnation, b.Incarnation) })
	o, later := new(Order), make(map[record.PublicKey]int)
	for _, id := range lacked {
		c := &chainReader{id: id, later: later[id.Origin], until: ends[id].Seq, next: ChainKey(id, held[id]+1, record.Digest{})}
		later[id.Origin] = 1
		if err := o.add(v, c); err != nil {
			return nil, err
		}
	}
	return o, nil
}

// Chains returns those that have blocks left.
func (o *Order) Chains() []chain.ID {
	ids := make([]chain.ID, len(o.chains))
	for i, c := range o.chains {
		ids[i] = c.id
	}
	return ids
}

// More reports whether blocks are left.
func (o *Order) More() bool { return len(o.chains) > 0 }

// Next returns the next block. The view may be a later one than in the last call.
func (o *Order) Next(v disk.View) (chain.ID, record.Digest, error) {
	last := len(o.chains) - 1
	c := o.chains[last]
	block := c.rows[0].Digest
	o.chains, c.rows = o.chains[:last], c.rows[1:]
	return c.id, block, o.add(v, c)
}

// add puts a chain into its place, unless it has ended.
func (o *Order) add(v disk.View, c *chainReader) error {
	if err := c.fill(v); err != nil || len(c.rows) == 0 {
		return err
	}
	i, _ := slices.BinarySearchFunc(o.chains, c, func(a, b *chainReader) int {
		x, y := &a.rows[0], &b.rows[0]
		return cmp.Or(cmp.Compare(y.Height, x.Height), cmp.Compare(b.later, a.later), cmp.Compare(b.id.Incarnation, a.id.Incarnation), chain.Compare(y.Digest, x.Digest))
	})
	o.chains = slices.Insert(o.chains, i, c)
	return nil
}

// fill reads the next rows if none is left.
func (c *chainReader) fill(v disk.View) error {
	if len(c.rows) > 0 || c.next == nil {
		return nil
	}
	from := c.next
	c.next = nil
	return v.Scan(ChainPrefix(c.id), from, false, func(k, height []byte) (bool, error) {
		_, seq, digest, ok := ParseChainKey(k)
		switch {
		case !ok || len(height) != 8:
			return false, fmt.Errorf("%w: chain row", disk.ErrCorrupt)
		case seq > c.until:
			return false, nil
		case len(c.rows) == chainBatch:
			c.next = bytes.Clone(k)
			return false, nil
		}
		c.rows = append(c.rows, chain.End{Seq: seq, Digest: digest, Height: be.Uint64(height)})
		return true, nil
	})
}
