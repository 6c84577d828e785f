// Package backup reads backups of a store, and makes a store of them.
//
// Open reads the beginning of a backup. Check verifies all of it, List shows all values that it holds, and
// Restore fills the empty data directory of an agent that does not run. One Backup can be read once, by one of the three. They
// take as long as the backup is, and keep some 200 bytes for each entry in memory; List needs room on a disk.
//
// All three verify that the result is what the agent showed (G15). Omitted lists the differences. If one has another reason than
// expiry or rights, they do all the rest, and return an error that wraps ErrIncomplete. What the agent did not show, for lack of rights
// or because it had not arrived, is in Head.Coverage.
//
// A restore has nobody to ask. So it reads first what admits invited hosts, takes replaced blocks, and shows a write without a
// part that the backup lacks if the agent did. The restored host is admitted first, because an agent keeps nothing that it may not
// read. A backup also has the addresses of members, so that the new host finds old ones that know dead addresses only.
package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/klauspost/compress/zstd"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/sys/interrupt"
)

// Omission is a value that the agent showed, and that a restore does not show.
type Omission = crdtstore.Omission

// ErrIncomplete means that values are left out for another reason than expiry or rights.
var ErrIncomplete = crdtstore.ErrIncomplete

// ErrWouldDrop means that Restore has changed nothing, because of DropNothing.
var ErrWouldDrop = crdtstore.ErrWouldDrop

// ErrNotCovered means that List has listed nothing, because of WholePrefix.
var ErrNotCovered = errors.New("the host that made the backup could read only a part of the prefix")

// Backup is a backup that is being read. It can be read once: by Check, by Restore, or by any number of calls of List with one prefix.
type Backup struct {
	Head   crdtstore.BackupHead
	reader *crdtstore.BackupReader
	zstd   *zstd.Decoder

	wholePrefix bool // see WholePrefix
	hasDeletes  bool // see HasDeletes

	unpacked *crdtstore.Store // by the first List; nil before
	tempDir  string           // of unpacked
}

// Open reads the beginning of what the API's Backup gave.
func Open(r io.Reader) (*Backup, error) {
	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(2), zstd.WithDecoderMaxMemory(256<<20))
	if err != nil {
		return nil, err
	}
	b, err := crdtstore.ReadBackup(z)
	if errors.Is(err, zstd.ErrMagicMismatch) {
		err = fmt.Errorf("%w: it does not begin as one", crdtstore.ErrBackup)
	}
	if err != nil {
		z.Close()
		return nil, restoreError(err, "")
	}
	return &Backup{Head: b.Head, reader: b, zstd: z}, nil
}

// OnProgress has fn called with the number of blocks that were read, while Check or Restore run.
func (b *Backup) OnProgress(fn func(blocks int64)) { b.reader.Progress = fn }

// DropNothing makes Restore fail with ErrWouldDrop rather than leave out a value that the backup holds. Omitted then lists these.
func (b *Backup) DropNothing() { b.reader.DropNothing = true }

// WholePrefix is for backups of earlier releases, which have no Head.Coverage. It makes List fail with ErrNotCovered if their blocks
// show that the agent could not read some paths below the prefix.
func (b *Backup) WholePrefix() { b.wholePrefix = true }

// Lacks reports whether values at or below a prefix may not have arrived at the agent that made the backup.
func (b *Backup) Lacks(prefix string) bool {
	network, err := record.ParseNetworkID(b.Head.Network)
	return err != nil || b.Head.Coverage.Lacks(network, prefix)
}

// TrustedBy reports whether the backup is of the network of c, and has a policy that an admin of c signed.
func (b *Backup) TrustedBy(c config.Config) bool {
	policy, err := b.Policy(c)
	return err == nil && policy != nil && c.Network == b.Head.Network
}

// Omitted returns what is left out, after Check, Restore or List. After List it has only what concerns the prefix.
func (b *Backup) Omitted() []Omission { return b.reader.Omitted }

// HasDeletes reports, after List, whether values below its prefix were deleted or have expired.
func (b *Backup) HasDeletes() bool { return b.hasDeletes }

// Close frees what the backup needs for reading, and removes the temporary files of List.
func (b *Backup) Close() {
	b.zstd.Close()
	if b.unpacked != nil {
		_ = b.unpacked.Close()      // only read
		_ = os.RemoveAll(b.tempDir) // it is temporary
		b.unpacked = nil
	}
}

// Policy returns the text in force among those of the backup that an admin of c signed; nil if there is none.
func (b *Backup) Policy(c config.Config) (*acl.Signed, error) {
	pins, err := c.Pins()
	if err != nil {
		return nil, err
	}
	_, texts := b.Policies(pins)
	return acl.Effective(texts), nil
}

// Policies returns the admins to which the handovers in the backup lead from pins, and the texts that they signed.
func (b *Backup) Policies(pins acl.Admins) (acl.Admins, []*acl.Signed) {
	var texts []*acl.Signed
	for _, text := range b.reader.Policies {
		if p, err := acl.ParseSigned(text); err == nil {
			texts = append(texts, p)
		}
	}
	return pins.Among(texts)
}

// Admins returns the admins that the agent trusted when it made the backup. For a backup of an earlier release, which does not say so,
// they are those of its token, if it has one.
func (b *Backup) Admins() (acl.Admins, error) {
	network, err := record.ParseNetworkID(b.Head.Network)
	if err != nil {
		return acl.Admins{}, api.Errorf(api.CodeBadBackup, "head of the backup: %w", err)
	}
	admins, err := acl.ParsePeerIDs(b.reader.Admins())
	if err != nil {
		return acl.Admins{}, api.Errorf(api.CodeBadBackup, "head of the backup: %w", err)
	}
	if t, err := acl.ParseToken(b.Head.Token); err == nil && len(admins) == 0 {
		admins = t.Admins
	}
	return acl.Pin(network, admins).Fixed(), nil
}

// Check reads the backup to its end and verifies every signature and hash.
func (b *Backup) Check(ctx context.Context) (blocks, entries int64, err error) {
	blocks, entries, err = b.reader.Check(ctx)
	return blocks, entries, restoreError(err, "")
}

// Restore makes the store of the agent that c configures, which must not run and have no data. Further signed policies
// come on top of those of the backup.
func (b *Backup) Restore(ctx context.Context, c config.Config, policies ...[]byte) (crdtstore.Restored, error) {
	o, err := restoreOptions(c)
	if err != nil {
		return crdtstore.Restored{}, err
	}
	o.MinSerial, o.MinHash, err = c.PolicyFloor()
	if err != nil {
		return crdtstore.Restored{}, err
	}
	got, err := crdtstore.Restore(ctx, o, b.reader, policies...)
	return got, restoreError(err, c.DataDir)
}

func restoreOptions(c config.Config) (crdtstore.Options, error) {
	network, admins, err := c.Trust()
	if err != nil {
		return crdtstore.Options{}, err
	}
	key, err := keys.Load(c.IdentityFile())
	return crdtstore.Options{
		Dir: c.DataDir, Network: network, Key: key, Admins: admins, AdminsFixed: c.AdminsFixed,
		History: time.Duration(c.Store.History), MinFree: uint64(c.Store.MinFree),
	}, err
}

// List calls fn for every entry at and below prefix that the agent showed when it made the backup, with its value to read before fn
// returns. The rights of this host do not matter. Unless TrustedBy(c), the backup is verified only against the admins that it names
// itself. List needs room for a store in the directory for temporary files, or in the data directory if there is no other, as in a
// container image. That store stays until Close, so a second List need not unpack the backup again.
func (b *Backup) List(ctx context.Context, c config.Config, prefix string, fn func(*apiv1.Entry, io.Reader) error) error {
	if b.unpacked == nil {
		if err := b.unpackTemporarily(ctx, c); err != nil {
			return err
		}
	}
	s := b.unpacked
	b.reader.Omitted = slices.DeleteFunc(b.reader.Omitted, func(o Omission) bool {
		return o.Path != "" && (!record.Covers(prefix, o.Path) || record.Reserved(o.Path) || record.HiddenBelow(prefix, o.Path))
	})
	n, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer n.Close()
	if b.wholePrefix && b.Head.Coverage == nil {
		gaps, err := n.Gaps(ctx, crdtstore.GapQuery{Prefixes: []string{prefix}})
		if err != nil {
			return err
		}
		if gaps.NotReadable > 0 {
			return ErrNotCovered
		}
	}
	err = n.Deleted(prefix, func(i crdtstore.Item) error {
		b.hasDeletes = b.hasDeletes || i.Path != prefix && !record.Reserved(i.Path)
		return nil
	})
	if err != nil {
		return err
	}
	err = n.List(prefix, true, func(i crdtstore.Item) error {
		if record.Reserved(i.Path) {
			return nil
		}
		content := s.Content(&i)
		defer content.Close() //nolint:errcheck // only read
		return fn(kv.EntryOf(&i, s.Policy()), content)
	})
	return cmp.Or(err, restoreError(crdtstore.Incomplete(b.reader.Omitted), b.tempDir))
}

// unpackTemporarily sets unpacked.
func (b *Backup) unpackTemporarily(ctx context.Context, c config.Config) error {
	const name = "syncagent-backup-"
	dir, err := os.MkdirTemp("", name)
	if err != nil {
		var second error
		dir, second = os.MkdirTemp(c.DataDir, name)
		if second != nil {
			return &api.Error{Code: api.CodeInternal, Message: fmt.Sprintf("no directory for temporary files: %v", err), Err: err,
				Hint: "set TMPDIR to a directory with enough space for the backup"}
		}
	}
	interrupt.Temporary(ctx, dir)
	s, err := b.unpack(ctx, c, dir)
	if err != nil {
		_ = os.RemoveAll(dir) // it is temporary
		return restoreError(err, dir)
	}
	b.unpacked, b.tempDir = s, dir
	return nil
}

func (b *Backup) unpack(ctx context.Context, c config.Config, dir string) (*crdtstore.Store, error) {
	network, err := record.ParseNetworkID(b.Head.Network)
	if err != nil {
		return nil, fmt.Errorf("%w: head: %w", crdtstore.ErrBackup, err)
	}
	o := crdtstore.Options{Dir: dir, Network: network, MinFree: uint64(c.Store.MinFree)}
	if b.TrustedBy(c) {
		o.AdminsFixed = c.AdminsFixed
		_, o.Admins, err = c.Trust()
	}
	if err != nil {
		return nil, err
	}
	return crdtstore.Unpack(ctx, o, b.reader)
}

// restoreError returns an error with a code and a hint.
func restoreError(err error, dataDir string) error {
	if err == nil {
		return nil
	}
	e := &api.Error{Code: api.CodeInternal, Message: err.Error(), Err: err}
	switch {
	case errors.Is(err, crdtstore.ErrBackup):
		e.Code, e.Hint = api.CodeBadBackup, "use another copy, or an older backup; nothing was changed"
	case errors.Is(err, ErrIncomplete):
		e.Code, e.Hint = api.CodeCorrupt, "all other values are there; another backup may have these"
	case errors.Is(err, ErrWouldDrop):
		e.Code, e.Hint = api.CodePrecondition, "restore on a host that may read them; nothing was changed"
	case errors.Is(err, crdtstore.ErrNotEmpty):
		e.Code, e.Hint = api.CodeInUse, "a backup becomes a new store: set data_dir to an empty directory. Keep "+dataDir+
			": it may hold the only copy of newer values"
	case errors.Is(err, crdtstore.ErrNetwork):
		e.Code, e.Hint = api.CodeWrongNetwork, "set this host up with a token of the backup's network: syncagent restore-backup --dry-run prints one"
	case errors.Is(err, crdtstore.ErrPolicy):
		e.Code, e.Hint = api.CodeBadPolicy, "compare admins in the configuration with the network's; an old backup needs --admin-key with a host that joined later"
	case errors.Is(err, crdtstore.ErrDiskFull), errors.Is(err, syscall.ENOSPC):
		e.Code, e.Hint = api.CodeDiskFull, api.CodeDiskFull.Hint()
	default:
		return fmt.Errorf("restore: %w", err)
	}
	return e
}
