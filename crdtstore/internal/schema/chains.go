package schema

import (
	"fmt"
	"maps"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/internal/record"
)

// LoadChains reads the state of all chains.
func LoadChains(v disk.View) (*chain.State, error) {
	d := chain.New()
	if err := loadEnds(v, d); err != nil {
		return nil, err
	}
	err := v.Scan([]byte{'z'}, nil, false, func(k, value []byte) (bool, error) {
		id, mark, err := DecodeMark(k, value)
		d.Marks[id] = mark
		return true, err
	})
	if err != nil {
		return nil, err
	}
	return d, v.Scan([]byte{'h'}, nil, false, func(k, _ []byte) (bool, error) {
		if len(k) != 1+32 {
			return false, fmt.Errorf("%w: fork row", disk.ErrCorrupt)
		}
		b, err := ReadBlock(v, record.Digest(k[1:]))
		if err == nil {
			d.Forks[b.Digest] = chain.Position{ID: chain.Of(b), Seq: b.Seq}
		}
		return err == nil, err
	})
}

// DecodeMark reads a row z.
func DecodeMark(k, value []byte) (id chain.ID, m chain.Mark, err error) {
	if len(k) != 1+32+8 || len(value) != 16 {
		return id, m, fmt.Errorf("%w: mark row", disk.ErrCorrupt)
	}
	id = chain.ID{Origin: record.PublicKey(k[1:33]), Incarnation: be.Uint64(k[33:])}
	return id, chain.Mark{Seq: be.Uint64(value), Came: int64(be.Uint64(value[8:]))}, nil
}

// loadEnds finds the end of every chain. Each costs two seeks, whatever its length.
func loadEnds(v disk.View, d *chain.State) error {
	for from := []byte{'o'}; from != nil; {
		var id chain.ID
		found := false
		err := v.Scan([]byte{'o'}, from, false, func(k, _ []byte) (bool, error) {
			id, _, _, found = ParseChainKey(k)
			if !found {
				return false, fmt.Errorf("%w: chain row", disk.ErrCorrupt)
			}
			return false, nil
		})
		if err != nil || !found {
			return err
		}
		var end chain.End
		err = v.Scan(ChainPrefix(id), nil, true, func(k, height []byte) (bool, error) {
			_, seq, digest, ok := ParseChainKey(k)
			if !ok || len(height) != 8 {
				return false, fmt.Errorf("%w: chain row", disk.ErrCorrupt)
			}
			if end.Seq != 0 && seq != end.Seq {
				return false, nil
			}
			end = chain.End{Seq: seq, Digest: digest, Height: be.Uint64(height)} // descending: the lowest digest of the highest number comes last
			return true, nil
		})
		if err != nil {
			return err
		}
		d.Ends[id] = end
		from = Key('o', id.Origin[:], U64(id.Incarnation), U64(^uint64(0)))
	}
	return nil
}

// FindForks returns the blocks that belong into the rows h. A store before version 3 does not name them. Only where a chain
// forks are its blocks read.
func FindForks(v disk.View) ([]record.Digest, error) {
	d := chain.New()
	if err := loadEnds(v, d); err != nil {
		return nil, err
	}
	forked := chain.New()
	for id := range d.Ends {
		forks, last := false, uint64(0)
		err := v.Scan(ChainPrefix(id), nil, false, func(k, _ []byte) (bool, error) {
			_, seq, _, ok := ParseChainKey(k)
			if !ok {
				return false, fmt.Errorf("%w: chain row", disk.ErrCorrupt)
			}
			forks = forks || seq == last
			last = seq
			return !forks, nil
		})
		if err == nil && forks {
			err = EachBlock(v, id, 1, ^uint64(0), func(b *record.Block) error { forked.Add(b); return nil })
		}
		if err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Keys(forked.Forks)), nil
}

// ReadBlock returns a block that must be there.
func ReadBlock(v disk.View, digest record.Digest) (*record.Block, error) {
	raw, err := Get(v, BlockKey(digest))
	if err != nil {
		return nil, err
	}
	b, err := record.ParseBlock(raw)
	if err != nil || b.Digest != digest {
		return nil, fmt.Errorf("%w: block %s does not have its digest", disk.ErrCorrupt, digest)
	}
	return b, nil
}

// EachBlock calls fn for the held blocks of a chain with these numbers, in ascending order.
func EachBlock(v disk.View, id chain.ID, from, end uint64, fn func(*record.Block) error) error {
	return v.Scan(ChainPrefix(id), ChainKey(id, from, record.Digest{}), false, func(k, _ []byte) (bool, error) {
		_, seq, digest, ok := ParseChainKey(k)
		if !ok {
			return false, fmt.Errorf("%w: chain row", disk.ErrCorrupt)
		}
		if seq > end {
			return false, nil
		}
		b, err := ReadBlock(v, digest)
		if err == nil {
			err = fn(b)
		}
		return err == nil, err
	})
}
