package crdtstore

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"io"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/record"
)

// A backup is one state of a store as a stream of frames that prove themselves: signed policies; signed blocks in
// ascending height, each followed by the entries that it names, as far as they are held; the chunks of large values,
// each before the first entry that needs it; a hash over everything. So anyone with the file can leave something out,
// but cannot add anything.
//
//	backup = "syncagent backup 1\n" frame*      frame = type(u8) length(u32) payload
//	head: JSON, for people    policy: signed text    block    entry or stub, of the block before it    chunk: path key, bytes    end: SHA-256
//
// The hash covers everything before the end frame.

const (
	backupMagic    = "syncagent backup 1\n"
	maxBackupFrame = 4 << 20
)

// The types of frames, in the order in which they come.
const (
	frameHead   = 1
	framePolicy = 2
	frameBlock  = 3
	frameEntry  = 4
	frameChunk  = 5
	frameEnd    = 255
)

// BackupHead describes a backup to people. Nothing relies on it.
type BackupHead struct {
	Network    string    `json:"network"`
	PeerID     string    `json:"peer_id"` // of the agent that made it
	Name       string    `json:"name"`
	Token      string    `json:"token,omitempty"` // with which a new host can join the network; it may have expired
	Time       time.Time `json:"time"`
	Blocks     int64     `json:"blocks"`
	Entries    int64     `json:"entries"`
	Missing    int       `json:"missing,omitempty"` // entries that the agent itself lacked
	ViewDigest string    `json:"view_digest"`
	Peers      string    `json:"peers,omitempty"` // the file peers of data_dir: signed addresses, to find hosts that come back
}

// Backup writes the state of this moment to w while the store continues to work. The caller fills in name, token and
// peers of the head. Entries that reader may not read are left out. If reader is not a member, Backup fails, because even blocks
// are for members only. Progress may be nil; it is called with the number of blocks written.
func (s *Store) Backup(ctx context.Context, reader record.PublicKey, head BackupHead, w io.Writer, progress func(done, total int64)) (BackupHead, error) {
	n, err := s.Snapshot()
	if err != nil {
		return head, err
	}
	defer n.Close()
	switch {
	case n.policy == nil:
		return head, ErrNoPolicy
	case !n.policy.Member(reader):
		return head, fmt.Errorf("back up as %s, which may not replicate: %w", reader, ErrDenied)
	}
	// Own blocks must be synced before they leave the host: after a power cut their numbers would be used again.
	if err := s.loop.Sync(); err != nil {
		return head, err
	}
	head.Network, head.PeerID, head.Time = s.network.String(), s.self.String(), s.AgentTime().UTC()
	head.Blocks, head.Entries, head.Missing = int64(n.counters.Blocks), int64(n.counters.Entries), s.loop.Wants.Len()
	head.ViewDigest = hex.EncodeToString(n.counters.ViewDigest[:])
	b := &backup{s: s, view: n.view, policy: n.policy, reader: reader, w: w, sum: sha256.New(), chunks: map[chunks.Ref]bool{}}
	b.write([]byte(backupMagic))
	text, err := json.Marshal(head)
	if err != nil {
		return head, err
	}
	b.frame(frameHead, text)
	if err := b.policies(); err != nil {
		return head, err
	}
	if err := b.blocks(ctx, head.Blocks, progress); err != nil {
		return head, err
	}
	b.frame(frameEnd, b.sum.Sum(nil))
	return head, b.err
}

// backup is a backup that is being written. It keeps the first error of w.
type backup struct {
	s      *Store
	view   disk.View
	policy *acl.Policy
	reader record.PublicKey
	w      io.Writer
	sum    hash.Hash
	chunks map[chunks.Ref]bool // written so far
	err    error
}

func (b *backup) write(data []byte) {
	if b.err != nil {
		return
	}
	b.sum.Write(data)
	_, b.err = b.w.Write(data)
}

func (b *backup) frame(kind byte, payload []byte) {
	b.write(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(payload))))
	b.write(payload)
}

func (b *backup) policies() error {
	return b.view.Scan([]byte{'p'}, nil, false, func(_, value []byte) (bool, error) {
		b.frame(framePolicy, value)
		return true, b.err
	})
}

// blocks writes all blocks in the view, whether or not they were published to peers.
func (b *backup) blocks(ctx context.Context, total int64, progress func(done, total int64)) error {
	d, err := schema.LoadChains(b.view)
	if err != nil {
		return err
	}
	replaced := make(map[chain.ID]uint64, len(d.Marks))
	for id, m := range d.Marks {
		replaced[id] = m.Seq
	}
	blocks, err := schema.NewOrder(b.view, d.Ends, replaced)
	if err != nil {
		return err
	}
	for done := int64(1); blocks.More(); done++ { // counts the genesis block, which every agent makes
		if ctx.Err() != nil {
			return ctx.Err()
		}
		_, digest, err := blocks.Next(b.view)
		if err != nil {
			return err
		}
		if err := b.block(digest); err != nil {
			return err
		}
		if progress != nil {
			progress(done, total)
		}
	}
	return nil
}

func (b *backup) block(d record.Digest) error {
	block, err := b.s.storedBlock(b.view, d)
	if err != nil {
		return err
	}
	b.frame(frameBlock, block.Raw)
	for _, w := range block.Writes {
		err := b.s.heldEntries(b.view, func() *acl.Policy { return b.policy }, w, b.reader, func(data []byte) error {
			b.chunksOf(data)
			b.frame(frameEntry, data)
			return b.err
		})
		if err != nil {
			return err
		}
	}
	return b.err
}

// chunksOf writes the chunks of a large value that were not written yet. Chunks that this agent lacks or finds damaged
// are left out: a host restored from the backup asks the others for them.
func (b *backup) chunksOf(entry []byte) {
	e, err := record.ParseEntry(entry)
	if err != nil {
		return // it is a stub
	}
	l, _ := e.Chunks()
	for _, ref := range chunks.Refs(b.s.network.PathKey(e.Path), l.Chunks) {
		if b.chunks[ref] {
			continue
		}
		if data, err := b.s.chunks.Get(ref, nil); err == nil {
			b.frame(frameChunk, append(ref.Path[:], data...))
			b.chunks[ref] = true
		}
	}
}
