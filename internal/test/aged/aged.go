// Package aged makes in seconds the blocks that hosts publish in weeks or years. Tests and benchmarks give them to a store with
// Ingest, which then has that age. Nothing here blocks or reads a clock.
package aged

import (
	"crypto/ed25519"
	"encoding/binary"
	"slices"
	"time"

	"syncagent/internal/record"
)

// How many writes share a block.
const (
	Single = 1   // as a running host publishes them
	Packed = 240 // as after a compaction; a store takes these much faster
)

const heartbeatEvery = 12 * time.Hour

// Host stands for another host of a network. It is not safe for concurrent use.
type Host struct {
	Key record.PublicKey

	network record.NetworkID
	private ed25519.PrivateKey
	last    record.Bundle // of the present chain; Prev is the digest of its last block
	marks   []record.Slot // of all earlier chains
}

// Write is a write that is not in a block yet.
type Write struct {
	write   *record.Write
	entries [][]byte // none for a sighting or a mark
}

// NewHost returns a host that was started at a time.
func NewHost(network record.NetworkID, key ed25519.PrivateKey, started time.Time) *Host {
	h := &Host{Key: record.KeyOf(key), network: network, private: key}
	h.beginChain(started)
	return h
}

func hlcOf(t time.Time) record.HLC { return record.HLCFromMilli(t.UnixMilli()) }

func (h *Host) beginChain(at time.Time) {
	h.last = record.Bundle{Origin: h.Key, Incarnation: uint64(hlcOf(at))}
}

// Series is a value that is written again and again.
type Series struct {
	Path, Value string
	Every       time.Duration
	TTL         time.Duration // 0: none
}

// Puts returns the writes of a series, the first at from and the last before until.
func (h *Host) Puts(s Series, from, until time.Time) (writes []Write) {
	for at := from; at.Before(until); at = at.Add(s.Every) {
		e := putOf(s.Path, s.Value)
		if s.TTL != 0 {
			e.Expires = uint64(at.Add(s.TTL).UnixMilli())
		}
		w := h.newWrite(at)
		h.add(&w, e, true)
		writes = append(writes, w)
	}
	return writes
}

func putOf(path, value string) *record.Entry {
	return &record.Entry{Kind: record.KindPut, Path: path, Value: []byte(value)}
}

func (h *Host) newWrite(at time.Time) Write {
	return Write{write: &record.Write{Author: h.Key, HLC: hlcOf(at)}}
}

// add gives a write the slot of an entry, and the entry itself if the host still holds it.
func (h *Host) add(w *Write, e *record.Entry, held bool) {
	binary.BigEndian.PutUint64(e.Salt[:], uint64(w.write.HLC.Milli()))
	w.write.Slots = append(w.write.Slots, record.Slot{Entry: e.ID(), Tags: h.network.Tags(e.Path)})
	if held {
		w.entries = append(w.entries, e.Encode())
	}
}

// Invited returns the admission of the host by an invitation, and its heartbeats from then on.
func (h *Host) Invited(invitation ed25519.PrivateKey, name string, from, until time.Time) []Write {
	admission := (&record.Sighting{By: record.KeyOf(invitation), Host: h.Key, At: hlcOf(from)}).Write(h.network)
	admission.Sign(invitation, h.network)
	writes := []Write{{write: admission}}
	for at := from; at.Before(until); at = at.Add(heartbeatEvery) {
		beat := record.Heartbeat(h.Key, name, at.UnixMilli(), record.Runs)
		writes = append(writes, Write{write: beat.Write(h.network)})
	}
	return writes
}

// Publish returns the next blocks of the host, with so many writes each.
func (h *Host) Publish(writes []Write, inBlock int) (parcels []record.Parcel) {
	for some := range slices.Chunk(writes, inBlock) {
		parcels = append(parcels, h.block(some))
	}
	return parcels
}

// Compact returns a new chain that repeats some writes, and replaces all earlier chains.
func (h *Host) Compact(at time.Time, needed []Write) []record.Parcel {
	h.marks = append(h.marks, record.Mark{Incarnation: h.last.Incarnation, Seq: h.last.Seq}.Slot(h.network))
	h.beginChain(at)
	parcels := h.Publish(needed, Packed)
	marks := &record.Write{Author: h.Key, HLC: hlcOf(at), Slots: h.marks}
	return append(parcels, h.block([]Write{{write: marks}}))
}

func (h *Host) block(writes []Write) (p record.Parcel) {
	h.last.Seq++
	b := h.last
	for _, w := range writes {
		b.Writes = append(b.Writes, w.write)
		p.Entries = append(p.Entries, w.entries...)
	}
	links := []record.Digest{b.Prev}
	if b.Seq == 1 {
		links[0] = record.DigestOf(record.GenesisBlock(h.network, 0))
	}
	b.Sign(h.private, h.network, links)
	p.Block = record.EncodeBlock(links, b.Seq+1, b.Encode())
	h.last.Prev = record.DigestOf(p.Block)
	return p
}
