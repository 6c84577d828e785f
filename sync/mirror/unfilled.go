package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"path/filepath"

	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/statedir"
)

// Without a value, nothing shows whether a prefix is going to be one file. A directory with the name of a file could stop an application,
// so the sessions of a new mirror have no root until a value comes, or something appears at its path. See Options.OnValue.

// flagUnfilled says that the mirror has made its directory, and has never had a file there. Such a directory goes with its mirror,
// whatever its name: with a typo in the prefix, it stands in the place of a file.
const flagUnfilled = ".unfilled"

// flagAwaited says that the mirror has run without a root, because there was no value. That was its first fill, so the first value is
// a change like any other, and waits for its wave.
const flagAwaited = ".awaited"

const noteRootless = "nothing is at its path until the first value shows whether that is a directory or a single file"

// staysRootless reports whether the directory must not be made or claimed. It calls OnValue if the mirror is that of a single value.
func (s *session) staysRootless() bool {
	now := s.j.Summary()
	if s.o.OnValue == nil || now.Header.ID != "" || now.Fill == journal.Refill || len(s.desired.Files) > 0 {
		return false
	}
	named := filepath.Base(s.o.Dir) == path.Base(s.o.Prefix)
	info, err := s.disk.Lstat(s.o.Dir)
	if _, isValue := s.desired.Refused[""]; isValue || (named && err == nil && info.Mode().IsRegular()) {
		s.o.OnValue()
		return true
	}
	return named && errors.Is(err, fs.ErrNotExist)
}

// awaitValue is follow for a rootless session. It ends when the source changes, or something appears at the path.
func (s *session) awaitValue(ctx context.Context, box *inbox, ended chan error) error {
	s.report("")
	box.Placed()
	for s.staysRootless() {
		s.lock.beginWork()
		if err := s.trySettings(ctx); err != nil {
			return err
		}
		s.lock.endWork()
		wait := rootCheckEvery
		if s.settings.undecided() {
			wait = watchWait
		}
		s.work.Allow(wait)
		select {
		case <-pause.Beat(wait):
		case <-s.lockCheck.triggerWaits():
			s.lockCheck.clearTriggers(ctx)
		case <-box.Wakes():
			return errStartAgain
		case <-ctx.Done():
			return ctx.Err()
		case err := <-ended:
			return s.watchEnded(ended, err)
		}
	}
	return errStartAgain
}

// noteUnfilled keeps flagUnfilled true after a pass.
func (s *session) noteUnfilled() error {
	if s.filled || s.o.File != "" {
		return nil
	}
	root := s.dir.root
	takenOver := root.Header.ID == "" && !root.Made
	s.filled = takenOver || s.j.FileCount() > 0
	if !s.filled && !root.Made { // an earlier session has decided
		return nil
	}
	return s.state.SetFlag(flagUnfilled, !s.filled)
}

// removeUnfilled removes the directory of a mirror that has ended, if it has flagUnfilled and is empty.
func removeUnfilled(journalPath string) error {
	state := statedir.Of(fsys.OS{}, journalPath)
	if !state.HasFlag(flagUnfilled) {
		return nil
	}
	j, err := journal.Open(fsys.OS{}, journalPath, slog.New(slog.DiscardHandler))
	if errors.Is(err, ErrBusy) {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = removeEmptyRoot(j)
	return errors.Join(err, state.SetFlag(flagUnfilled, false), j.Close())
}

// removeEmptyRoot removes the directory of a journal unless it has files or is in use. The journal then starts over.
func removeEmptyRoot(j *journal.Journal) (removed bool, err error) {
	now := j.Summary()
	if j.FileCount() > 0 {
		return false, nil
	}
	removed, err = rootdir.RemoveEmpty(now.Header.Dir, now.Header.ID, now.Generation, j.StartOver)
	if err != nil {
		return false, fmt.Errorf("remove the empty directory %s: %w", now.Header.Dir, err)
	}
	return removed, nil
}
