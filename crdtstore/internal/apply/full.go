package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// As the disk fills, the store refuses more and more from outside. Bulk stops first, so that one host's dumps keep no certificate out,
// and what frees space still arrives. The store continues to commit what follows from the rows it has, as long as there is room. Reading
// needs none.

// fullness says what the store refuses. Each degree includes those before it.
type fullness int

const (
	notFull      fullness = iota
	inReserve             // less than MinFree is left: chunks of large values, and local writes other than a user's deletes and registrations
	belowHalf             // less than half of it: the blocks and entries of others, and registrations
	withoutSpace          // a user's deletes
)

const (
	// deleteSpace is enough bytes for a turn of deletes, and half of the least store.min_free.
	deleteSpace = 8 << 20
	// fullLook is how often a store looks at a full disk, and updates the figures in its alarm.
	fullLook = 5 * time.Second
)

// refuses reports whether a local write is refused. A mirror's deletes stop together with its puts: a file that is removed and built
// again would otherwise be missing on all other hosts. A registration is as small as the writes of others that are still taken, and
// without it a healthy host would leave every list.
func (f fullness) refuses(w *Write) bool {
	registers := len(w.ops) == 1 && w.ops[0].Registration
	if f == notFull || (f == inReserve && registers) {
		return false
	}
	puts := slices.ContainsFunc(w.made, func(e madeEntry) bool { return e.Kind != record.KindDelete })
	mirrored := slices.ContainsFunc(w.ops, func(op Op) bool { return op.Mirrored })
	return puts || mirrored || f == withoutSpace
}

// errFull returns the answer to writes while the reserve of free disk is used up.
func (l *Loop) errFull() error {
	if disk.OutOfInodes(l.Dir) {
		return fmt.Errorf("%w: %s", disk.ErrFull, noInodes)
	}
	return fmt.Errorf("%w: less than %d MiB free; free some space or lower store.min_free", disk.ErrFull, l.MinFree>>20)
}

const noInodes = "the disk of data_dir has no free inodes (df -i); remove files there"

// CheckRoom fails if the reserve of free disk is used up.
func (l *Loop) CheckRoom() error {
	if free, ok := disk.Free(l.Dir); ok && free < l.MinFree {
		return l.errFull()
	}
	return nil
}

// lookAtDisk returns what may not be taken in, and raises or ends the alarm about it.
func (l *Loop) lookAtDisk() fullness {
	before := l.full
	free, known := disk.Free(l.Dir)
	switch {
	case l.DB.Room() != disk.Roomy:
		l.full = withoutSpace
	case !known || free >= l.MinFree:
		l.full = notFull
	case free < deleteSpace:
		l.full = withoutSpace
	case free < l.MinFree/2:
		l.full = belowHalf
	default:
		l.full = inReserve
	}
	if l.full == notFull {
		if before != notFull {
			l.Alarm(alarmcode.DiskFull, "")
		}
		return notFull
	}
	_, now := l.Clock.Now()
	if l.full != before || now-l.fullSaid >= fullLook {
		l.fullSaid = now
		l.Alarm(alarmcode.DiskFull, l.whyFull(free)+l.full.describeDeletes()+l.describeSize())
	}
	return l.full
}

func (l *Loop) whyFull(free uint64) string {
	refused := "writes and data from other agents are refused"
	if l.full == inReserve {
		refused = fmt.Sprintf("puts on this host and large values of others are refused, and below %d MiB their small ones too", l.MinFree/2>>20)
	}
	switch {
	case disk.OutOfInodes(l.Dir):
		return refused + ": " + noInodes
	case free >= max(l.MinFree, ampleSpace):
		return fmt.Sprintf("the store cannot make a file in data_dir, although %d MiB are free: %s; check quotas, permissions and the limit of open files",
			free>>20, refused)
	}
	return fmt.Sprintf("free space fell to %d MiB, and %d MiB are kept in reserve: %s; free some space or lower store.min_free",
		free>>20, l.MinFree>>20, refused)
}

// describeDeletes returns the part of the alarm that says how values can still be deleted.
func (f fullness) describeDeletes() string {
	if f == withoutSpace {
		return ""
	}
	return "; mirrors here publish no removals either, but syncagent rm still works"
}

// describeSize returns the end of the alarm, which is empty while the size is not known.
func (l *Loop) describeSize() string {
	const mib = 1 << 20
	size := l.dirSize.Bytes(l.Dir)
	if size == 0 {
		return ""
	}
	return fmt.Sprintf("; data_dir takes %d MiB", (size+mib-1)/mib)
}

// ampleSpace is more bytes than any file of the store needs.
const ampleSpace = 256 << 20

// refuse answers all requests while there is no room even for the store's own rows, and then waits a moment.
func (l *Loop) refuse(ctx context.Context) {
	l.lookAtDisk()
	l.queue.fail(l.errFull())
	pause.For(ctx, time.Second)
}

// commit stores rows of a turn. A turn with large values can reach the end of the disk when some of them are stored
// already. They must not stay without the rest, so it waits for space. A restore, which is not a turn of Run, fails
// instead.
func (l *Loop) commit(r *disk.Rows) error {
	return l.awaitRoom(func() error { return l.DB.Commit(r) })
}

func (l *Loop) awaitRoom(store func() error) error {
	for waited := false; ; waited = true {
		err := store()
		refused := errors.Is(err, disk.ErrFull) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, fs.ErrPermission)
		if refused || waited {
			l.Refusals.Note(err, l.Clock.Milli())
		}
		if !refused || !l.isRunning() {
			return err
		}
		l.lookAtDisk()
		select {
		case <-l.ending:
			return err
		case <-time.After(100 * time.Millisecond):
		}
	}
}
