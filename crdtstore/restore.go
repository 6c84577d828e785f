package crdtstore

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/audit"
	"syncagent/internal/record"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/test/fault"
)

// ErrNotEmpty means that the directory to restore to is not empty.
var ErrNotEmpty = errors.New("data directory is not empty")

// Restored is the result of a restore.
type Restored struct {
	Blocks int64
	Stats  Stats // of the new store
}

// restoring is the directory below the data directory in which a store is built until it is complete.
const restoring = "restoring"

// Restore fills the store in o.Dir from a backup, with a new incarnation. It uses the same turns that take blocks from
// peers: signatures and hashes are checked, and what this identity may not read is left out. More signed policies can
// be added to those of the backup. The directory must be empty. If the restore fails or is killed, it stays empty for
// the next one. The exception is an error that wraps ErrIncomplete: then the store is in place, and b.Omitted says what it lacks.
func Restore(ctx context.Context, o Options, b *BackupReader, policies ...[]byte) (Restored, error) {
	if err := checkEmpty(o.Dir); err != nil {
		return Restored{}, err
	}
	lock, err := disk.Lock(o.Dir)
	if err != nil {
		return Restored{}, err
	}
	defer lock.Close() //nolint:errcheck // read only
	if b.Head.Network != o.Network.String() {
		return Restored{}, fmt.Errorf("%w: the backup is of network %s, the configuration of %s", ErrNetwork, b.Head.Network, o.Network)
	}
	dir := o.Dir
	o.Dir = filepath.Join(dir, restoring)
	if err := os.RemoveAll(o.Dir); err != nil {
		return Restored{}, err
	}
	defer os.RemoveAll(o.Dir) //nolint:errcheck // the next restore removes it
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return Restored{}, err
	}
	s, err := Open(o)
	if err != nil {
		return Restored{}, err
	}
	out, err := s.restore(ctx, b, policies)
	if err := errors.Join(err, s.Close()); err != nil {
		return Restored{}, err
	}
	if b.DropNothing && slices.ContainsFunc(b.Omitted, Omission.Dropped) {
		return Restored{}, ErrWouldDrop
	}
	if err := atomicfile.Write(filepath.Join(o.Dir, "peers"), []byte(b.Head.Peers), 0o600); err != nil {
		return Restored{}, err
	}
	if err := ownAs(dir, o.Dir); err != nil {
		return Restored{}, err
	}
	fault.Point("restore.built")
	if err := moveChunks(o.Dir, dir, s.log); err != nil {
		return Restored{}, err
	}
	fault.Point("restore.chunks-moved")
	if err := os.Rename(filepath.Join(o.Dir, "store"), filepath.Join(dir, "store")); err != nil {
		return Restored{}, err
	}
	fault.Point("restore.in-place")
	if len(b.Head.Peers) > 0 {
		err = os.Rename(filepath.Join(o.Dir, "peers"), filepath.Join(dir, "peers"))
	}
	if err := errors.Join(err, disk.SyncDir(dir)); err != nil {
		return out, err
	}
	return out, Incomplete(b.Omitted)
}

// Unpack returns a store in o.Dir that shows all that the maker of the backup showed, whatever this host may read. The store is only
// for reading, so it needs no o.Key. Without o.Admins, it trusts the admins that the backup names. b.Omitted says what it lacks.
func Unpack(ctx context.Context, o Options, b *BackupReader) (*Store, error) {
	maker, err := b.maker(o.Network, o.Admins)
	if err != nil {
		return nil, err
	}
	if len(o.Admins) == 0 && len(maker.Texts) == 0 {
		return nil, fmt.Errorf("%w: it has no signed policy", ErrBackup)
	}
	if len(o.Admins) == 0 {
		o.Admins, o.AdminsFixed = b.claimedAdmins(maker.Texts), true
	}
	o.as = maker.Self
	_, o.Key, err = ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	if _, err := Restore(ctx, o, b); err != nil && !errors.Is(err, ErrIncomplete) {
		return nil, err
	}
	return Open(o)
}

// claimedAdmins returns the admins that the head names or, in a backup of an earlier release, all who signed one of the texts.
func (b *BackupReader) claimedAdmins(texts []*acl.Signed) []record.PublicKey {
	admins, err := acl.ParsePeerIDs(b.view.Admins)
	if err == nil && len(admins) > 0 {
		return admins
	}
	for _, text := range texts {
		for _, signature := range text.Signatures {
			if !slices.Contains(admins, signature.Admin) {
				admins = append(admins, signature.Admin)
			}
		}
	}
	return admins
}

// ownAs sets the owner of a tree to that of a directory: root restores, but another user runs the agent.
func ownAs(dir, tree string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 {
		return nil
	}
	return filepath.WalkDir(tree, func(name string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(name, int(owner.Uid), int(owner.Gid))) //nolint:gosec // no one else can write there yet
	})
}

// earlierChunks begins the name under which a restore keeps the chunks that it found in the data directory.
const earlierChunks = "chunks.before-restore-"

// moveChunks moves the chunks to their place. They mean nothing without the store, which follows. Chunks that are there already are
// set aside: they may belong to a store that was moved elsewhere, and hold the only copy of its values.
func moveChunks(from, to string, log *slog.Logger) error {
	found := filepath.Join(to, "chunks")
	if err := disk.RemoveIfThere(found); err != nil { // it is not empty
		aside := filepath.Join(to, earlierChunks+time.Now().UTC().Format("20060102T150405.000000000"))
		if err := os.Rename(found, aside); err != nil {
			return err
		}
		log.Warn("the data directory had chunks without their store; they are kept", "dir", aside)
	}
	err := os.Rename(filepath.Join(from, "chunks"), filepath.Join(to, "chunks"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // there are no large values
	}
	return err
}

// checkEmpty fails if the data directory holds anything but the remains of a restore that was cut off, chunks
// without a store, or hidden files of other programs.
func checkEmpty(dir string) error {
	found, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, f := range found {
		harmless := slices.Contains([]string{restoring, "chunks", "lost+found"}, f.Name())
		if !harmless && !strings.HasPrefix(f.Name(), ".") && !strings.HasPrefix(f.Name(), earlierChunks) {
			return fmt.Errorf("%w: %s holds %s", ErrNotEmpty, dir, f.Name())
		}
	}
	return nil
}

const restoreBatch = 4 << 20 // bytes of parcels that are given to the turns at once

// restore takes the place of Run.
func (s *Store) restore(ctx context.Context, b *BackupReader, policies [][]byte) (out Restored, err error) {
	maker, err := b.maker(s.network, s.options.Admins)
	if err != nil {
		return out, err
	}
	s.loop.Filling = true
	if err := s.restorePolicies(append(policies, b.Policies...)); err != nil {
		return out, err
	}
	if len(s.Policy().File().Invitations()) > 0 {
		spool, err := os.CreateTemp(s.dir, "backup-")
		if err != nil {
			return out, err
		}
		defer spool.Close() //nolint:errcheck // all of it was read back
		if err := s.restoreSightings(ctx, b, spool); err != nil {
			return out, err
		}
	}
	a := audit.New(s.network)
	out.Blocks, err = s.restoreBlocks(ctx, b, a)
	if err != nil {
		return out, err
	}
	shown := a.View(maker)
	if err := s.showAs(shown); err != nil {
		return out, err
	}
	if err := s.kv.Sync(); err != nil {
		return out, err
	}
	if err := s.chunks.RemoveUnpinned(); err != nil { // removes the chunks that this identity may not read
		return out, err
	}
	out.Stats = s.Stats()
	if out.Stats.ViewDigest == maker.Digest {
		return out, nil
	}
	n, err := s.Snapshot()
	if err != nil {
		return out, err
	}
	defer n.Close()
	omitted, err := n.omitted(shown)
	b.Omitted = append(omitted, absent(shown, b.Head)...)
	return out, err
}

// restoreSightings admits the invited hosts before any of their values is judged. What admits them and what shows that they live can
// stand anywhere in the backup, and a value that is refused cannot be asked for again.
func (s *Store) restoreSightings(ctx context.Context, b *BackupReader, spool *os.File) error {
	if err := os.Remove(spool.Name()); err != nil { // it has values that this host may not read
		return err
	}
	seen, err := b.sightings(ctx, s.network, spool)
	if err != nil {
		return err
	}
	return s.loop.Foresee(seen)
}

// restoreBlocks takes the rest of the backup, and returns the number of new blocks.
func (s *Store) restoreBlocks(ctx context.Context, b *BackupReader, a *audit.Audit) (blocks int64, err error) {
	var batch []record.Parcel
	size := 0
	flush := func() error {
		n, err := s.restoreParcels(batch)
		blocks += int64(n)
		batch, size = nil, 0
		fault.Point("restore.batch")
		return err
	}
	err = b.parcels(ctx, a, func(p record.Parcel) error {
		batch = append(batch, p)
		size += len(p.Block)
		for _, e := range p.Entries {
			size += len(e)
		}
		if size < restoreBatch {
			return nil
		}
		return flush()
	}, s.chunks.Put)
	if err == nil {
		err = flush()
	}
	if err != nil {
		return blocks, err
	}
	return blocks, s.noneParked() // since all marks are here, nothing waits for one
}

// showAs shows the writes that the maker of the backup showed, also if the backup lacks a part of them. Where that part is a delete,
// the values below it are dropped, or they would come back.
func (s *Store) showAs(shown audit.View) error {
	for _, v := range shown.Values {
		if v.Damaged && !v.Visible {
			s.loop.Add(apply.NewTask(func(t *apply.Turn) error { return t.DropBelow(s.network.PathKey(v.Path), v.Version()) }))
		}
	}
	return s.loop.EndFilling(func(write record.ID) bool { return !shown.Waiting[write] })
}

func (s *Store) restorePolicies(texts [][]byte) error {
	for _, text := range texts {
		signed, err := s.checkPolicy(text)
		if err != nil {
			continue // perhaps its admin is no longer pinned here
		}
		s.loop.Add(apply.PolicyTask(signed))
	}
	if err := s.loop.CatchUp(); err != nil {
		return err
	}
	if s.Policy() == nil {
		return fmt.Errorf("%w: none of the policies in the backup is signed by an admin that the configuration pins, "+
			"and not older than the join token", ErrPolicy)
	}
	return nil
}

// restoreParcels returns the number of new blocks.
func (s *Store) restoreParcels(batch []record.Parcel) (int, error) {
	checked, _, invalid, err := s.check(s.self, batch)
	if err != nil {
		return 0, err
	}
	if invalid != nil {
		return 0, fmt.Errorf("%w: %w", ErrBackup, invalid)
	}
	r := &apply.Ingest{From: s.self, Parcels: checked, Done: make(chan apply.Ingested, 1)}
	s.loop.Add(r)
	if err := s.loop.CatchUp(); err != nil {
		return 0, err
	}
	got := <-r.Done
	switch {
	case got.Err != nil:
		return 0, got.Err
	case got.Invalid != nil:
		return 0, fmt.Errorf("%w: %w", ErrBackup, got.Invalid)
	}
	return got.New, nil
}

// noneParked returns an error if blocks wait for others, or did so and were dropped.
func (s *Store) noneParked() error {
	switch lacks, waiting := s.loop.Parked(); {
	case !waiting:
		return nil
	case lacks == record.Digest{}:
		return fmt.Errorf("%w: blocks that others need are not in it", ErrBackup)
	default:
		return fmt.Errorf("%w: block %s, which others need, is not in it", ErrBackup, lacks)
	}
}
