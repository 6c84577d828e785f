package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/internal/alarmcode"
	"syncagent/internal/pause"
)

// On a full disk the store refuses everything from outside: local writes, and the blocks and entries of others. It
// continues to commit what follows from the rows it has, as long as there is room. Reading needs none.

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

// diskIsFull reports whether nothing may be taken in, and raises or ends the alarm about it.
func (l *Loop) diskIsFull() bool {
	free, ok := disk.Free(l.Dir)
	full := l.DB.Room() != disk.Roomy || ok && free < l.MinFree
	if full == l.full {
		return full
	}
	l.full = full
	switch {
	case !full:
		l.Alarm(alarmcode.DiskFull, "")
	case disk.OutOfInodes(l.Dir):
		l.Alarm(alarmcode.DiskFull, "writes and data from other agents are refused: "+noInodes)
	case ok && free >= max(l.MinFree, ampleSpace):
		l.Alarm(alarmcode.DiskFull, fmt.Sprintf("the store cannot make a file in data_dir, although %d MiB are free: writes and data from other agents "+
			"are refused; check quotas, permissions and the limit of open files", free>>20))
	default:
		l.Alarm(alarmcode.DiskFull, fmt.Sprintf("free space fell to %d MiB, and %d MiB are kept in reserve: writes and data from other agents are refused; "+
			"free some space or lower store.min_free", free>>20, l.MinFree>>20))
	}
	return full
}

// ampleSpace is more bytes than any file of the store needs.
const ampleSpace = 256 << 20

// refuse answers all requests while there is no room even for the store's own rows, and then waits a moment.
func (l *Loop) refuse(ctx context.Context) {
	l.diskIsFull()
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
		if !refused || l.ending == nil {
			return err
		}
		l.diskIsFull()
		select {
		case <-l.ending:
			return err
		case <-time.After(100 * time.Millisecond):
		}
	}
}
