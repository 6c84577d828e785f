package apply

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/engine"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Every run of an agent begins a new chain with its first block. So neither a store that went back to an old copy nor an
// identity that is used twice forks a chain. Only a clone of a running machine does, because it has a copy of the memory. So an
// agent that receives another block with the number of its last one begins a new chain. So does one whose chain the clone replaced,
// or nobody would take its next block.

// newChain begins a chain, after the last one has ended. Its number has the form of a clock reading: the time, and 16 random bits.
func (l *Loop) newChain() error {
	var b [2]byte
	if _, err := l.Rand.Read(b[:]); err != nil {
		return fmt.Errorf("begin chain: %w", err)
	}
	l.chain = chain.ID{Origin: l.Self, Incarnation: uint64(record.HLCFromMilli(l.Clock.Peak())) | uint64(binary.BigEndian.Uint16(b[:]))}
	genesis, err := l.genesis()
	if err != nil {
		return err
	}
	l.engine, err = engine.New(genesis, l.Log)
	return err
}

// EndChain makes the next block begin a chain.
func (t *Turn) EndChain() error {
	err := t.loop.engine.Close()
	t.loop.engine = nil
	return err
}

// madeHere reports whether this store made a chain: if it lacks a block of it, it is older than it was.
func (l *Loop) madeHere(c chain.ID) bool {
	return c.Origin == l.Self && (c.Incarnation == l.incarnation || c.Began() >= l.born && c.Began() <= l.Clock.Milli()+view.DueAhead.Milliseconds())
}

// NextBlock collects writes for a block.
type NextBlock struct {
	Writes      []*record.Write
	slots, size int
}

// Fits reports whether the block can take one more write.
func (b *NextBlock) Fits(w *record.Write) bool {
	if len(b.Writes) == 0 {
		return true
	}
	if record.IsSighting(b.Writes[0].Slots[0].Tags) != record.IsSighting(w.Slots[0].Tags) {
		return false // see invited.go
	}
	return len(b.Writes) < record.MaxBundleWrites && b.slots+len(w.Slots) <= record.MaxSlots && b.size+w.Size() <= maxBundle
}

// Add adds a write that fits.
func (b *NextBlock) Add(w *record.Write) {
	b.Writes = append(b.Writes, w)
	b.slots, b.size = b.slots+len(w.Slots), b.size+w.Size()
}

// MakeBlock signs writes and has go-ds-crdt make the next block of the own chain.
func (t *Turn) MakeBlock(writes []*record.Write) (*record.Block, error) {
	l := t.loop
	last := t.chains.Ends[l.chain]
	if l.engine != nil && l.engine.Last != nil && (l.engine.Last.Digest != last.Digest || t.chains.Marks[l.chain].Covers(last.Seq+1)) {
		if err := t.EndChain(); err != nil {
			return nil, err
		}
	}
	if l.engine == nil {
		if err := l.newChain(); err != nil {
			return nil, err
		}
	}
	last = t.chains.Ends[l.chain]
	b := &record.Bundle{Origin: l.Self, Incarnation: l.chain.Incarnation, Seq: last.Seq + 1, Prev: last.Digest, Writes: writes}
	links := []record.Digest{last.Digest}
	if last.Seq == 0 {
		links[0] = record.DigestOf(record.GenesisBlock(l.Network, 0))
	}
	b.Sign(l.Key, l.Network, links)
	block, err := l.engine.Put(b.Encode())
	if err != nil {
		return nil, err
	}
	if !slices.Equal(block.Links, links) {
		return nil, errors.New("go-ds-crdt made a block on another one than was signed")
	}
	if err := t.checkPrev(block); err != nil {
		return nil, fmt.Errorf("own block: %w", err)
	}
	t.accept(block)
	t.made = true
	l.Made.Add(int64(len(block.Raw)))
	return block, nil
}

// Own returns the own chain and what makes its blocks, nil before the first. It is for tests, between two turns.
func (l *Loop) Own() (chain.ID, *engine.Engine) { return l.chain, l.engine }
