package mend

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// header is what is kept in memory of a block.
type header struct {
	chain.Position
	digest, prev record.Digest
	height       uint64
	replaced     bool // by a mark
	cut          bool // a block before it is lost
}

// block returns as much of the block as chain.State needs.
func (h *header) block() *record.Block {
	return &record.Block{Digest: h.digest, Priority: h.height, Bundle: &record.Bundle{Origin: h.Origin, Incarnation: h.Incarnation, Seq: h.Seq, Prev: h.prev}}
}

// firstLink begins every block but the genesis block: the start of a link, up to its digest.
var firstLink = record.EncodeBlock([]record.Digest{{}}, 1, nil)[:8]

// takeBlocks takes the blocks from the rubble. The signature does not cover all bytes of a block, so a row o has to name its digest, or
// else its height has to follow from its number, as it does in every chain that has one link to a block.
func (m *mender) takeBlocks(v disk.View) error {
	for rest := range startingWith(firstLink, m.Damage.Rubble...) {
		b, err := record.ParseBlock(rest[:blockSize(rest)])
		if err != nil || b.Verify(m.Network) != nil {
			continue
		}
		_, named, err := v.Get(schema.ChainKey(chain.Of(b), b.Seq, b.Digest))
		if err == nil && (named || b.Priority == b.Seq+1) {
			err = m.set(schema.BlockKey(b.Digest), b.Raw)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// blockSize returns the size of the block that data begins with, or 0. Its links are fields 2, and field 1 ends it.
func blockSize(data []byte) int {
	for size, fields := 0, 0; fields <= record.MaxLinks; fields++ {
		number, kind, n := protowire.ConsumeTag(data[size:])
		if n < 0 || kind != protowire.BytesType {
			break
		}
		_, length := protowire.ConsumeBytes(data[size+n:])
		if length < 0 {
			break
		}
		size += n + length
		if number == 1 {
			return size
		}
	}
	return 0
}

// readBlocks reads all blocks and marks, and finds the gaps in the chains.
func (m *mender) readBlocks(v disk.View) error {
	err := eachRow(v, 'z', func(key, value []byte) error {
		id, mark, err := schema.DecodeMark(key, value)
		if err != nil {
			return m.delete(key)
		}
		m.chains.Marks[id] = mark
		return nil
	})
	if err != nil {
		return err
	}
	genesis := record.GenesisBlock(m.Network, 0)
	genesisKey := schema.BlockKey(record.DigestOf(genesis))
	m.rows.Set(genesisKey, genesis)
	err = eachRow(v, schema.BlockPrefix, func(key, value []byte) error {
		if bytes.Equal(key, genesisKey) {
			return nil
		}
		b, err := record.ParseBlock(value)
		if err != nil || !bytes.Equal(key, schema.BlockKey(b.Digest)) {
			return m.delete(key)
		}
		m.blocks = append(m.blocks, header{ID: chain.Of(b), Seq: b.Seq, digest: b.Digest, prev: b.Prev, height: b.Priority})
		m.takeMarks(b)
		return nil
	})
	if err != nil {
		return err
	}
	return m.findGaps(v)
}

// takeMarks adds the marks of a block whose rows are lost.
func (m *mender) takeMarks(b *record.Block) {
	for _, w := range b.Writes {
		for _, mark := range w.Marks(m.Network) {
			id := chain.ID{Origin: b.Origin, Incarnation: mark.Incarnation}
			if mark.Incarnation != b.Incarnation && mark.Seq > m.chains.Marks[id].Seq {
				m.chains.Marks[id] = chain.Mark{Seq: mark.Seq, Came: m.Now}
				m.rows.Set(schema.MarkKey(id), binary.BigEndian.AppendUint64(schema.U64(mark.Seq), uint64(m.Now)))
			}
		}
	}
}

// findGaps finds the blocks that follow a lost one, and removes the rows o of lost blocks.
func (m *mender) findGaps(v disk.View) error {
	slices.SortFunc(m.blocks, func(a, b header) int { return cmp.Or(cmp.Compare(a.Seq, b.Seq), chain.Compare(a.digest, b.digest)) })
	known := make(map[record.Digest]*header, len(m.blocks))
	lost := make(map[record.Digest]record.PublicKey)
	for i := range m.blocks {
		h := &m.blocks[i]
		known[h.digest] = h
		mark := m.chains.Marks[h.ID]
		h.replaced = mark.Covers(h.Seq)
		switch before := known[h.prev]; {
		case mark.Covers(h.Seq - 1): // also the first block of a chain
		case before == nil:
			h.cut, lost[h.prev] = true, h.Origin
		default:
			h.cut = before.cut
		}
		if h.cut && h.Origin != m.self {
			m.report.Unsent++
		}
	}
	err := eachRow(v, 'o', func(key, _ []byte) error {
		id, seq, digest, ok := schema.ParseChainKey(key)
		if ok && known[digest] != nil {
			return nil
		}
		if ok && !m.chains.Marks[id].Covers(seq) {
			lost[digest] = id.Origin
		}
		return m.delete(key)
	})
	for _, origin := range lost {
		if origin != m.self {
			m.report.Unsent++
		}
	}
	m.lostBlocks = len(lost)
	return err
}

// eachBlock calls fn for the blocks that want selects, those with low numbers first.
func (m *mender) eachBlock(v disk.View, want func(*header) bool, fn func(*header, *record.Block) error) error {
	for i := range m.blocks {
		h := &m.blocks[i]
		if !want(h) {
			continue
		}
		b, err := schema.ReadBlock(v, h.digest)
		if err == nil {
			err = fn(h, b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeChains writes the rows that list the chains. A chain ends before its gap, since the version vector cannot name one: other
// agents then send the rest again. The slots of the rest stay.
func (m *mender) writeChains(v disk.View) error {
	if err := eachRow(v, 'h', func(key, _ []byte) error { return m.delete(key) }); err != nil {
		return err
	}
	m.counters.Blocks = 1 // the genesis block
	for i := range m.blocks {
		h := &m.blocks[i]
		key := schema.ChainKey(h.ID, h.Seq, h.digest)
		var err error
		if h.cut {
			m.rows.Delete(key)
			err = m.delete(schema.BlockKey(h.digest))
		} else {
			m.chains.Add(h.block())
			m.counters.Blocks++
			err = m.set(key, schema.U64(h.height))
		}
		if err != nil {
			return err
		}
	}
	for digest := range m.chains.Forks {
		m.rows.Set(schema.ForkKey(digest), nil)
	}
	return nil
}
