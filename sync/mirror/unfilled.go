package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"path/filepath"
	"time"

	"syncagent/internal/pause"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/statedir"
)

// Without a value, nothing shows whether a prefix is going to be one file. The mirror makes a directory, which may then have the name of
// a file that an application loads. If the check fails with that new directory and passes without it, the directory goes, and sessions
// have no root until a value comes.

// flagUnfilled says that the mirror has made its directory, and has never had a file there. Such a directory goes with its mirror,
// whatever its name: with a typo in the prefix, it stands in the place of a file.
const flagUnfilled = ".unfilled"

// flagRootless returns the flag which says that the present check has refused the empty directory.
func (o *Options) flagRootless() string { return ".rootless-" + o.digestCheck()[:16] }

// neighbourWait is how long another mirror gets to remove its own new directory, which may fail the same check.
const neighbourWait = time.Second

const noteRootless = "nothing is at its path until a value comes, because the check fails with an empty directory there"

// mayBeFile reports whether a value at the prefix could still become a file in the place of the directory.
func (s *session) mayBeFile() bool {
	named := s.o.File == "" && len(s.o.Include) == 0 && filepath.Base(s.o.Dir) == path.Base(s.o.Prefix)
	refills := s.j.Summary().Fill == journal.Refill // the journal has a last good state
	return named && !refills && s.o.Mode != ModePush && len(s.desired.Files) == 0
}

// staysRootless reports whether the directory must not be made.
func (s *session) staysRootless() bool {
	if !s.mayBeFile() || s.j.Summary().Header.ID != "" || !s.state.HasFlag(s.o.flagRootless()) {
		return false
	}
	_, err := s.disk.Lstat(s.o.Dir)
	return errors.Is(err, fs.ErrNotExist)
}

// openChecked is open that has the check judge a new directory without values. The session may be rootless.
func (m *Mirror) openChecked(ctx context.Context, j *journal.Journal, use purpose) (*session, string, error) {
	s, cursor, err := m.open(ctx, j, use)
	if err != nil || s.rootless || !s.dir.root.Made || !s.mayBeFile() {
		return s, cursor, err
	}
	if use == forRun {
		m.o.Log.Info("the prefix has no values yet, so the mirror has made a directory; a single value replaces it by its file", "dir", m.o.Dir)
	}
	job := s.commands.job(m.o.Check, nil)
	passes := func() bool { return job.On(ctx, filepath.Join(m.o.Dir, j.Summary().Generation)).Err == nil }
	if len(m.o.Check) == 0 || passes() {
		return s, cursor, nil
	}
	if err := m.close(s); err != nil {
		return nil, "", err
	}
	removed, err := removeEmptyRoot(j)
	if err != nil {
		return nil, "", err
	}
	harms := removed && (passes() || (pause.For(ctx, neighbourWait) && passes()))
	if err := errors.Join(s.state.SetFlag(m.o.flagRootless(), harms), ctx.Err()); err != nil {
		return nil, "", err
	}
	return m.open(ctx, j, use)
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
