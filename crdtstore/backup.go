package crdtstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/maphash"
	"io"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// A backup is one state of a store as a stream of frames that prove themselves: signed policies; signed blocks in
// ascending height, each followed by the entries that it names, as far as they are held; the chunks of large values,
// each before the first entry that needs it; a hash over everything. So anyone with the file can leave something out,
// but cannot add anything. Blocks that a mark replaces come last: the agent may still show their values. Before the hash stands a
// note for each value that the agent showed and could not read.
//
//	backup = "syncagent backup 1\n" frame*      frame = type(u8) length(u32) payload
//	head: JSON    policy: signed text    block    entry or stub, of the block before it    chunk: path key, bytes
//	damaged: version, entry ID, visible(u8), path    end: SHA-256
//
// The hash covers everything before the end frame.

const (
	backupMagic    = "syncagent backup 1\n"
	maxBackupFrame = 4 << 20
)

// The types of frames, in the order in which they come.
const (
	frameHead    = 1
	framePolicy  = 2
	frameBlock   = 3
	frameEntry   = 4
	frameChunk   = 5
	frameDamaged = 6 // earlier releases refuse a backup that has one
	frameEnd     = 255
)

// BackupHead describes a backup to people. A restore is verified by Entries and ViewDigest.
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

	Coverage *Coverage `json:"coverage,omitempty"`
}

// viewHead is what the view depends on, beside the contents of the backup. Earlier releases neither write nor read it.
type viewHead struct {
	Time    int64    `json:"view_time,omitempty"` // agent time of the last turn, Unix milliseconds
	Admins  []string `json:"admins,omitempty"`
	Waiting []byte   `json:"waiting,omitempty"` // IDs of the writes that are not shown, as something of them has not arrived
}

// fullHead is the payload of the first frame.
type fullHead struct {
	BackupHead
	viewHead
}

const (
	maxWaiting  = 50_000           // writes in the head: 2 MiB. The entries of further ones are left out
	judgingWait = 30 * time.Second // that a backup waits for rows that should follow a new policy, and make no progress
)

// Backup writes the state of this moment to w while the store continues to work. The caller fills in name, token and
// peers of the head. Entries that reader may not read are left out. If reader is not a member, Backup fails, because even blocks
// are for members only. Progress may be nil; it is called with the number of blocks written.
//
// Backup verifies that every value that is shown was written. If one is damaged, the backup has all others and a note on that one,
// and the error wraps ErrIncomplete. Values that are not shown, for lack of rights or because they have not arrived, are no error:
// the head has them in Coverage.
func (s *Store) Backup(ctx context.Context, reader record.PublicKey, head BackupHead, w io.Writer, progress func(done, total int64)) (BackupHead, error) {
	n, coverage, err := s.coveredSnapshot(ctx, reader)
	if err != nil {
		return head, err
	}
	defer n.Close()
	switch {
	case n.policy == nil:
		return head, ErrNoPolicy
	case n.unsynced:
		return head, &UnknownError{Path: "/", Reason: NotSynced}
	case !n.policy.Member(reader):
		return head, fmt.Errorf("back up as %s, which may not replicate: %w", reader, ErrDenied)
	}
	// Own blocks must be synced before they leave the host: after a power cut their numbers would be used again.
	if err := s.loop.Sync(); err != nil {
		return head, err
	}
	head.Network, head.PeerID, head.Time = s.network.String(), s.self.String(), s.AgentTime().UTC()
	head.Blocks, head.Missing, head.Coverage = int64(n.counters.Blocks), s.loop.Wants.Len(), coverage
	b := &backup{
		s: s, n: n, reader: reader, w: w, sum: sha256.New(),
		chunks: map[chunks.Ref]bool{}, unlisted: map[record.ID]bool{}, seed: maphash.MakeSeed(),
	}
	b.write([]byte(backupMagic))
	if err := b.head(&head); err != nil {
		return head, err
	}
	if err := b.policies(); err != nil {
		return head, err
	}
	if err := b.blocks(ctx, head.Blocks, progress); err != nil {
		return head, err
	}
	omitted, err := b.damaged()
	if err == nil {
		err = s.kv.Verify(ctx) // a damaged table can hide rows without an error
	}
	if err != nil {
		return head, err
	}
	b.frame(frameEnd, b.sum.Sum(nil))
	return head, cmp.Or(b.err, Incomplete(omitted))
}

// judgedSnapshot returns a snapshot whose rows follow the policy in force. The digest of another one would prove nothing.
func (s *Store) judgedSnapshot(ctx context.Context) (*Snapshot, error) {
	var place record.Tag
	for moved := time.Now(); ; {
		n, err := s.Snapshot()
		if err != nil || !n.judge || n.policy == nil {
			return n, err
		}
		n.Close()
		if n.counters.Place != place {
			place, moved = n.counters.Place, time.Now()
		}
		if time.Since(moved) > judgingWait {
			return nil, errors.New("back up: the agent cannot apply a new policy to its values; syncagent status says why")
		}
		if !pause.For(ctx, 10*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// backup is a backup that is being written. It keeps the first error of w.
type backup struct {
	s      *Store
	n      *Snapshot
	reader record.PublicKey
	w      io.Writer
	sum    hash.Hash
	err    error

	chunks   map[chunks.Ref]bool // written so far
	unlisted map[record.ID]bool  // waiting writes for which the head has no room
	whole    []uint64            // hashes of the versions that were written with all their chunks
	seed     maphash.Seed
}

// head completes the head, and writes it.
func (b *backup) head(head *BackupHead) error {
	full := fullHead{viewHead: viewHead{Time: b.n.counters.AgentTime, Admins: acl.PeerIDs(b.s.Admins().Keys())}}
	err := b.n.view.Scan([]byte{'u'}, nil, false, func(k, _ []byte) (bool, error) {
		if len(full.Waiting) < maxWaiting*len(record.ID{}) {
			full.Waiting = append(full.Waiting, k[1:]...)
		} else {
			b.unlisted[record.ID(k[1:])] = true
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	digest, err := b.viewOfReader(&head.Entries)
	if err != nil {
		return err
	}
	head.ViewDigest = hex.EncodeToString(digest[:])
	full.BackupHead = *head
	text, err := json.Marshal(full)
	if len(text) > maxBackupFrame {
		return fmt.Errorf("back up: the head has %d bytes, and the limit is %d; back up on a host that may read everything", len(text), maxBackupFrame)
	}
	b.frame(frameHead, text)
	return err
}

// viewOfReader returns the digest of the shown values that the reader may read, and counts them.
func (b *backup) viewOfReader(count *int64) ([32]byte, error) {
	digest := b.n.counters.ViewDigest
	*count = int64(b.n.counters.Entries)
	if b.reader == b.s.self {
		return digest, nil
	}
	err := b.n.rows("/", func(path string, shown schema.Shown) error {
		if !shown.Visible || b.n.policy.MayReadPath(b.reader, path) {
			return nil
		}
		slot, err := b.n.slot(path, shown)
		if err != nil {
			return err
		}
		digest = schema.SubDigest(digest, schema.DigestTerm(path, shown.Version, slot.Entry))
		*count--
		return nil
	})
	return digest, err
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
	return b.n.view.Scan([]byte{'p'}, nil, false, func(_, value []byte) (bool, error) {
		b.frame(framePolicy, value)
		return true, b.err
	})
}

// blocks writes all blocks in the view, whether or not they were published to peers.
func (b *backup) blocks(ctx context.Context, total int64, progress func(done, total int64)) error {
	d, err := schema.LoadChains(b.n.view)
	if err != nil {
		return err
	}
	marked, replaced := make(map[chain.ID]uint64), make(map[chain.ID]chain.End)
	for id, m := range d.Marks {
		marked[id], replaced[id] = m.Seq, chain.End{Seq: m.Seq}
	}
	current, err := schema.NewOrder(b.n.view, d.Ends, marked)
	if err != nil {
		return err
	}
	rest, err := schema.NewOrder(b.n.view, replaced, nil)
	if err != nil {
		return err
	}
	done := int64(0)
	for _, blocks := range []*schema.Order{current, rest} {
		for blocks.More() {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			_, digest, err := blocks.Next(b.n.view)
			if err != nil {
				return err
			}
			if err := b.block(digest); err != nil {
				return err
			}
			done++
			if progress != nil {
				progress(done, total)
			}
		}
	}
	return nil
}

func (b *backup) block(d record.Digest) error {
	block, err := b.s.storedBlock(b.n.view, d)
	if err != nil {
		return err
	}
	b.frame(frameBlock, block.Raw)
	for _, w := range block.Writes {
		err := b.s.heldEntries(b.n.view, func() *acl.Policy { return b.n.policy }, w, b.reader, func(v record.Version, data []byte) error {
			erased, err := b.n.isErased(w.Slots[v.Index].PathKey(), v) // a version that lingers is shown, so the backup needs it
			if err != nil || erased {
				return err
			}
			return b.entry(v, data)
		})
		if err != nil {
			return err
		}
	}
	return b.err
}

// entry writes an entry, after the chunks of its value that were not written yet. Chunks that this agent lacks or finds damaged are
// left out.
func (b *backup) entry(v record.Version, data []byte) error {
	if b.unlisted[v.Write] {
		return nil
	}
	whole := true
	path, refs := b.chunksOf(data)
	for _, ref := range refs {
		if b.chunks[ref] {
			continue
		}
		chunk, err := b.s.chunks.Get(ref, nil)
		switch {
		case errors.Is(err, chunks.ErrLost):
			whole = false
			_ = b.s.lost(&view.Slot{Version: v, Path: path}, ref, err) // has it fetched again; damaged reports it
		case err != nil:
			return fmt.Errorf("back up %s: %w", path, err)
		default:
			b.frame(frameChunk, append(ref.Path[:], chunk...))
			b.chunks[ref] = true
		}
	}
	b.frame(frameEntry, data)
	if whole {
		b.whole = append(b.whole, maphash.Comparable(b.seed, v))
	}
	return b.err
}

func (b *backup) chunksOf(entry []byte) (path string, refs []chunks.Ref) {
	e, err := record.ParseEntry(entry)
	if err != nil {
		return "", nil // it is a stub
	}
	list, large := e.Chunks()
	if !large {
		return "", nil
	}
	return e.Path, chunks.Refs(b.s.network.PathKey(e.Path), list.Chunks)
}

// damaged writes a note for each version that is shown and was not written, and returns them.
func (b *backup) damaged() (omitted []Omission, err error) {
	slices.Sort(b.whole)
	err = b.n.rows("/", func(path string, shown schema.Shown) error {
		if _, written := slices.BinarySearch(b.whole, maphash.Comparable(b.seed, shown.Version)); written || !b.n.policy.MayReadPath(b.reader, path) {
			return nil
		}
		slot, err := b.n.slot(path, shown)
		if err != nil {
			return err
		}
		visible := byte(0)
		if shown.Visible {
			visible = 1
		}
		b.frame(frameDamaged, slices.Concat(shown.Version.Append(nil), slot.Entry[:], []byte{visible}, []byte(path)))
		omitted = append(omitted, Omission{Path: path, Reason: OmittedDamaged})
		return b.err
	})
	return omitted, err
}
