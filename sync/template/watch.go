package template

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

// Watch implements mirror.Source. The cursor is that of the last text.
func (s *Source) Watch(ctx context.Context, _, _ string, fn func(mirror.Change) error) error {
	s.work.Begin()
	defer s.work.End()
	now := s.latest()
	for {
		cause, err := s.changed(ctx, now, fn)
		if err != nil {
			return err
		}
		s.work.Allow(now.took)
		pause.For(ctx, now.took-time.Since(now.at)) // values that change all the time take half a processor at most
		next, err := s.render(ctx)
		if err != nil {
			return err
		}
		if next.latest > now.latest { // it may be a later write than the one that the watch has reported, such as the end of an import
			cause.Complete = cause.Complete || next.latest.Complete()
		}
		if next.file != now.file {
			expiring, listed := s.onlyTTLsDiffer(ctx, now, next)
			if err := fn(mirror.Change{File: next.file, Complete: cause.Complete, Expiring: expiring, Listed: listed}); err != nil {
				return err
			}
		}
		now = next
	}
}

// onlyTTLsDiffer returns Expiring and Listed of the mirror.Change between two renderings. What only one of them has read, such as the
// settings of a new backend, has not changed.
func (s *Source) onlyTTLsDiffer(ctx context.Context, before, next *rendering) (expiring, listed bool) {
	if next.read == nil || before.Used.templates != next.Used.templates {
		return false, false
	}
	listed = s.o.Keep != nil
	ended := map[string]record.Version{} // unless they were deleted, they were revoked or have to expire on time
	for path, v := range changesOf(before.values(), next.values().Shown()) {
		was, read := before.version(path)
		if _, reads := next.version(path); !read || !reads || was == v {
			continue
		}
		with := next
		if v.IsZero() {
			with = before
		}
		_, inList := findListed(with.listed, path)
		if !inList && !with.read[path].Expires {
			return false, false
		}
		if _, wasKept := findListed(before.added, path); !wasKept && v.Compare(was) < 0 {
			ended[path] = was
		}
		expiring, listed = true, listed && inList
	}
	return expiring, expiring && listed && s.wereDeleted(ctx, ended)
}

// wereDeleted reports whether a later delete is known for each of some versions.
func (s *Source) wereDeleted(ctx context.Context, versions map[string]record.Version) bool {
	lifetimes, _ := s.Lifetimes(ctx, versions) // the next watch meets the error, too
	for path, v := range versions {
		if lifetimes[path].Deleted.Compare(v) <= 0 {
			return false
		}
	}
	return true
}

// Stalled reports whether Watch hangs, for instance on a file of this host that the template reads.
func (s *Source) Stalled() bool { return s.work.Stalled() }

// fileWatch tells of changes to files of this host.
type fileWatch struct {
	watch   func(files []string) bool
	touched <-chan struct{}
}

// FollowFiles is called by the mirror. After watch has returned true for some files, touched receives when one of them may have changed.
// Without it, Watch polls them more often.
func (s *Source) FollowFiles(watch func(files []string) bool, touched <-chan struct{}) {
	s.files.Store(&fileWatch{watch, touched})
}

func (s *Source) localFiles() *fileWatch {
	return cmp.Or(s.files.Load(), &fileWatch{watch: func([]string) bool { return false }})
}

// Lags reports whether Watch may be on its way to being stalled.
func (s *Source) Lags() bool { return s.work.Lags() }

// Rendered receives after each rendering, also if the text is the same. It is for one goroutine.
func (s *Source) Rendered() <-chan struct{} { return s.rendered }

// passConfirmation reports the confirmation of a used value as one of the file. The text stays the same, but may go live now.
func (s *Source) passConfirmation(r *rendering, c mirror.Change, fn func(mirror.Change) error) error {
	if !c.Deleted || !record.Confirms(c.Path) {
		return nil
	}
	if _, uses := r.Used.Version(path.Dir(c.Path)); !uses {
		return nil
	}
	return fn(mirror.Change{Path: record.Confirmation(s.Path(), r.file.Version), Deleted: true})
}

var errChanged = errors.New("a used value has changed")

// changed returns nil when something is not as it was for a rendering, or when it is time to try again what failed. It hands on
// up to which state of the store nothing was. Cause ends the write that changed a value; zero: none did.
func (s *Source) changed(ctx context.Context, r *rendering, reached func(mirror.Change) error) (cause mirror.Change, err error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := make(chan error, 1)
	var last mirror.Change                                  // of that write; set before errChanged
	failing := r.failure() != nil || r.denials.first != nil // it is tried again: there may be no watch to say that a right is back
	readAny := r.Used.readAny() || r.tried.readAny() || r.forGood.readAny()
	if readAny { // else the store would deny the watch; what failed is tried again anyway
		prefix := common(r.paths)
		watching.Go(func() {
			concerned := false
			watch <- s.store.Watch(ctx, prefix, r.cursor, func(c mirror.Change) error {
				if c.Rights && !failing { // no other event says that an empty list, or a path without a value, may not be read any more
					return cmp.Or(reached(c), errChanged)
				}
				if c.Path == "" {
					return reached(c)
				}
				if err := s.passConfirmation(r, c, reached); err != nil {
					return err
				}
				used, uses := r.version(c.Path)
				renewal := !c.Deleted && c.Version == used
				if renewal {
					s.expiring.noteRenewal(c.Path)
					s.noteRenewal(r, c.File)
				}
				staysOut := !c.Deleted && (c.Version == r.held[c.Path] || c.Version == r.tried.versions[c.Path])
				concerned = concerned || uses && !renewal && !staysOut
				if concerned && !c.More {
					last = c
					return errChanged
				}
				return nil
			})
		})
	} else if err := reached(mirror.Change{}); err != nil {
		return cause, err
	}
	rest := 20 * r.took // before a poll leads to the next rendering: what cannot be rendered may take long to say so
	if r.searching {
		rest = 0
	}
	askAfter := askKeepMin
	var askKeep <-chan time.Time
	if len(r.added) > 0 {
		askKeep = time.After(askAfter)
	}
	good := r.good
	polls := failing || len(r.Used.kept) > 0 // no change of the store says that a kept item was erased
	local := s.localFiles()
	idle := false // nothing but an edit of a file is left to poll for, and that has an event
	for {
		s.work.Allow(pollEvery) // also for the longer wait while idle, so that a file that hangs is noticed no later
		every := pollEvery
		if idle && !polls {
			every = pause.IdleBeat
		}
		select {
		case <-local.touched:
			idle = false
		case <-s.expiring.released:
			return cause, nil
		case <-askKeep:
			gone, err := s.askKeep(ctx, r.added)
			if err != nil || len(gone) > 0 {
				return cause, err
			}
			askAfter = min(2*askAfter, askKeepMax)
			askKeep = time.After(askAfter)
		case <-ctx.Done():
			return cause, ctx.Err()
		case err := <-watch:
			if errors.Is(err, errChanged) {
				return last, nil
			}
			if errors.Is(err, mirror.ErrDenied) && len(s.remembered()) > 0 { // see denied.go
				polls = true
				continue
			}
			if err == nil {
				err = errors.New("the watch ended")
			}
			return cause, err
		case <-pause.Beat(every):
			before := good
			good = s.goodText()
			hasPassed := good.MadeOf == "" || good.Version == s.versionOf(r)
			if !idle && !polls && hasPassed && r.Used.self == "" && time.Since(r.at) >= rest {
				local = s.localFiles()
				idle = local.watch(slices.Collect(maps.Keys(r.Used.files))) // before the look, so that no edit lies between them
			}
			if good != before {
				s.superseded.update(good, r, r)
			}
			if err := s.superseded.save(); err != nil { // not at once: most changes have passed by now
				s.o.Log.Warn("cannot keep the values of the last good text: after a restart, backends may wait for a stopped change",
					"template", s.o.From, "error", err)
			}
			s.dropEditions() // a text may have proved good without a pass of the mirror
			if time.Since(r.at) >= rest && (polls || r.Used.filesChanged() || s.renamed(ctx, r)) {
				return cause, nil
			}
			if good != before && !slices.Equal(s.onlyIn(good, r), r.goodKeys) {
				return cause, nil
			}
		}
	}
}
