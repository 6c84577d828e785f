package crdtstore

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/audit"
	"syncagent/internal/record"
)

// ErrBackup means that a file is not a backup, or not a complete one.
var ErrBackup = errors.New("bad backup")

// BackupReader reads a backup from the beginning to its end, once.
type BackupReader struct {
	Head     BackupHead
	Policies [][]byte // signed texts, by admins that may be unknown

	// Progress, if set, is called with the number of blocks read so far.
	Progress func(blocks int64)

	// DropNothing makes Restore fail with ErrWouldDrop rather than leave out a value that the backup holds.
	DropNothing bool

	// Omitted lists what the agent showed and a restore does not, ordered by path. Check and Restore set it. Check knows nothing of the
	// host that will restore, and so of its rights.
	Omitted []Omission

	view viewHead
	r    *bufio.Reader
	sum  hash.Cloner
	held frame // the first frame after the policies
}

const readBuffer = 256 << 10

type frame struct {
	kind    byte
	payload []byte
}

// ReadBackup reads the head and the policies. The rest is read when the backup is restored or checked.
func ReadBackup(r io.Reader) (*BackupReader, error) {
	b := &BackupReader{r: bufio.NewReaderSize(r, readBuffer), sum: sha256.New().(hash.Cloner)} //nolint:forcetypeassert // package hash promises it
	magic := make([]byte, len(backupMagic))
	if err := b.read(magic); err != nil {
		return nil, err
	}
	if string(magic) != backupMagic {
		return nil, fmt.Errorf("%w: it does not begin as one that this program knows", ErrBackup)
	}
	f, err := b.next()
	if err != nil {
		return nil, err
	}
	if f.kind != frameHead {
		return nil, fmt.Errorf("%w: no head", ErrBackup)
	}
	var head fullHead
	if err := json.Unmarshal(f.payload, &head); err != nil {
		return nil, fmt.Errorf("%w: head: %w", ErrBackup, err)
	}
	b.Head, b.view = head.BackupHead, head.viewHead
	for {
		f, err = b.next()
		if err != nil {
			return nil, err
		}
		if f.kind != framePolicy {
			b.held = f
			return b, nil
		}
		b.Policies = append(b.Policies, f.payload)
	}
}

func (b *BackupReader) read(p []byte) error {
	_, err := io.ReadFull(b.r, p)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it is cut off", ErrBackup)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBackup, err)
	}
	b.sum.Write(p)
	return nil
}

// next reads a frame. It checks the end frame, and that nothing follows it.
func (b *BackupReader) next() (frame, error) {
	if f := b.held; f.kind != 0 {
		b.held = frame{}
		return f, nil
	}
	sum := b.sum.Sum(nil)
	var head [5]byte
	if err := b.read(head[:]); err != nil {
		return frame{}, err
	}
	size := binary.BigEndian.Uint32(head[1:])
	if size > maxBackupFrame {
		return frame{}, fmt.Errorf("%w: a frame of %d bytes", ErrBackup, size)
	}
	f := frame{head[0], make([]byte, size)}
	if err := b.read(f.payload); err != nil {
		return frame{}, err
	}
	switch {
	case f.kind == frameEnd && !bytes.Equal(f.payload, sum):
		return frame{}, fmt.Errorf("%w: it was changed since it was made", ErrBackup)
	case f.kind == frameEnd:
		if _, err := b.r.ReadByte(); !errors.Is(err, io.EOF) {
			return frame{}, fmt.Errorf("%w: something follows its end", ErrBackup)
		}
	case f.kind < frameHead || f.kind > frameDamaged:
		return frame{}, fmt.Errorf("%w: a frame of unknown type %d, of a later version perhaps", ErrBackup, f.kind)
	}
	return f, nil
}

// parcels calls fn for every block, with as many of its entries as may travel with it. The other entries come alone. The parcels are
// parsed. It calls chunk for every chunk, before fn for the entry that needs it. The audit gets all of it.
func (b *BackupReader) parcels(ctx context.Context, a *audit.Audit, fn func(record.Parcel) error, chunk func(chunks.Ref, []byte) error) error {
	var p record.Parcel
	size, blocks := 0, int64(0)
	flush := func() error {
		full := p
		p, size = record.Parcel{}, 0
		if full.Block == nil && full.Entries == nil {
			return ctx.Err()
		}
		if err := auditParcel(a, &full); err != nil {
			return err
		}
		return errors.Join(ctx.Err(), fn(full))
	}
	for {
		f, err := b.next()
		if err != nil {
			return err
		}
		switch f.kind {
		case frameEnd:
			return flush()
		case frameBlock:
			if err := flush(); err != nil {
				return err
			}
			p.Block = f.payload
			blocks++
			if b.Progress != nil {
				b.Progress(blocks)
			}
		case frameEntry:
			size += len(f.payload)
			if size > parcelEntries {
				if err := flush(); err != nil {
					return err
				}
			}
			p.Entries = append(p.Entries, f.payload)
		case frameChunk:
			ref, data, err := parseChunkFrame(f.payload)
			if err != nil {
				return err
			}
			a.Chunk(ref)
			if err := chunk(ref, data); err != nil {
				return err
			}
		case frameDamaged:
			if err := auditDamaged(a, f.payload); err != nil {
				return err
			}
		default:
			return fmt.Errorf("%w: a frame of type %d among the blocks", ErrBackup, f.kind)
		}
	}
}

func auditParcel(a *audit.Audit, p *record.Parcel) error {
	block, entries, err := p.Parse()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBackup, err)
	}
	if block != nil {
		a.Block(block)
	}
	for _, e := range entries {
		a.Entry(e)
	}
	return nil
}

func parseChunkFrame(payload []byte) (ref chunks.Ref, data []byte, err error) {
	if len(payload) <= len(ref.Path) {
		return ref, nil, fmt.Errorf("%w: a chunk of %d bytes", ErrBackup, len(payload))
	}
	data = payload[copy(ref.Path[:], payload):]
	ref.ID = record.ChunkID(data)
	return ref, data, nil
}

func auditDamaged(a *audit.Audit, payload []byte) error {
	const entryAt, visibleAt = record.VersionSize, record.VersionSize + len(record.ID{})
	if len(payload) <= visibleAt {
		return fmt.Errorf("%w: a note on a damaged value of %d bytes", ErrBackup, len(payload))
	}
	path := string(payload[visibleAt+1:])
	version, err := record.VersionFrom(payload[:entryAt])
	if err := errors.Join(err, record.CheckPath(path)); err != nil {
		return fmt.Errorf("%w: a note on a damaged value: %w", ErrBackup, err)
	}
	a.Damaged(path, version, record.ID(payload[entryAt:]), payload[visibleAt] != 0)
	return nil
}

// Check reads the backup to its end and verifies every block and entry, as Restore would, and that they give what the agent showed.
// If they do not, the error wraps ErrIncomplete.
func (b *BackupReader) Check(ctx context.Context) (blocks, entries int64, err error) {
	network, err := record.ParseNetworkID(b.Head.Network)
	if err != nil {
		return 0, 0, fmt.Errorf("%w: head: %w", ErrBackup, err)
	}
	maker, err := b.maker(network, nil)
	if err != nil {
		return 0, 0, err
	}
	a := audit.New(network)
	err = b.parcels(ctx, a, func(p record.Parcel) error {
		entries += int64(len(p.Entries))
		if len(p.Block) == 0 {
			return nil
		}
		blocks++
		if err := p.Verify(network); err != nil {
			return fmt.Errorf("%w: %w", ErrBackup, err)
		}
		return nil
	}, func(chunks.Ref, []byte) error { return nil })
	if err != nil {
		return blocks, entries, err
	}
	shown := a.View(maker)
	b.Omitted = append(omittedByAll(shown, time.Now()), absent(shown, b.Head)...)
	return blocks, entries, Incomplete(b.Omitted)
}

// Admins returns the peer IDs of the admins that the agent trusted. Backups of earlier releases do not have them.
func (b *BackupReader) Admins() []string { return b.view.Admins }

// maker returns what the head says about the agent that made the backup. A backup of an earlier release does not say which admins
// that agent trusted: then they are taken to be these, or without any, all who signed.
func (b *BackupReader) maker(network record.NetworkID, admins []record.PublicKey) (audit.Maker, error) {
	m := audit.Maker{Now: cmp.Or(b.view.Time, b.Head.Time.UnixMilli()), Exact: b.view.Time != 0, Waiting: make(map[record.ID]bool)}
	digest, err := hex.DecodeString(b.Head.ViewDigest)
	if err == nil {
		m.Self, err = record.ParsePublicKey(b.Head.PeerID)
	}
	if err != nil {
		return m, fmt.Errorf("%w: head: %w", ErrBackup, err)
	}
	copy(m.Digest[:], digest)
	for id := range slices.Chunk(b.view.Waiting, len(record.ID{})) {
		if len(id) == len(record.ID{}) {
			m.Waiting[record.ID(id)] = true
		}
	}
	if len(b.view.Admins) > 0 {
		admins, err = acl.ParsePeerIDs(b.view.Admins)
		if err != nil {
			return m, fmt.Errorf("%w: head: %w", ErrBackup, err)
		}
	}
	for _, text := range b.Policies {
		if p, err := acl.ParseSigned(text); err == nil && signedByOneOf(p, network, admins) {
			m.Texts = append(m.Texts, p)
		}
	}
	return m, nil
}

// signedByOneOf reports whether one of the admins signed a policy. Without admins, any signature counts.
func signedByOneOf(p *acl.Signed, network record.NetworkID, admins []record.PublicKey) bool {
	if len(admins) == 0 {
		for _, signature := range p.Signatures {
			admins = append(admins, signature.Admin)
		}
	}
	_, ok := p.SignedBy(network, admins)
	return ok
}

// sightings reads ahead to the end of the backup, and returns all that it says about invited hosts. Signatures are checked when the
// blocks are read again, from the copy that this makes in spool.
func (b *BackupReader) sightings(ctx context.Context, network record.NetworkID, spool io.ReadWriteSeeker) (seen []record.Sighting, err error) {
	sum, err := b.sum.Clone()
	if err != nil {
		return nil, err
	}
	copied := bufio.NewWriterSize(spool, readBuffer)
	ahead := &BackupReader{r: bufio.NewReaderSize(io.TeeReader(b.r, copied), readBuffer), sum: sum, held: b.held}
	for f := (frame{}); f.kind != frameEnd && err == nil; {
		f, err = ahead.next()
		if f.kind == frameBlock {
			if block, err := record.ParseBlock(f.payload); err == nil { // the second reading refuses the others
				seen = append(seen, audit.Sightings(network, block)...)
			}
		}
		err = cmp.Or(err, ctx.Err())
	}
	if failed := copied.Flush(); failed != nil { // first, as it also ends the reading
		return nil, fmt.Errorf("copy the backup to the data directory: %w", failed)
	}
	if err != nil {
		return nil, err
	}
	b.r = bufio.NewReaderSize(spool, readBuffer)
	_, err = spool.Seek(0, io.SeekStart)
	return seen, err
}
