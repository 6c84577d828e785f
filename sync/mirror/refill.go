package mirror

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// A hold on removals keeps files, so it ends with their directory, and so does its alarm. The log names the files that this has cost.

// lostFiles has the versions in a directory that was lost, by the source's paths, until it is filled again. It outlasts a session.
type lostFiles struct{ versions map[string]record.Version }

// remember is called before the journal forgets its files.
func (l *lostFiles) remember(o *Options, j *journal.Journal) {
	if l.versions == nil {
		l.versions = map[string]record.Version{}
	}
	j.EachBase(func(path string, b plan.Base) {
		if b.Expires.IsZero() || b.Expires.After(time.Now()) {
			l.versions[o.absolute(path)] = b.Version
		}
	})
}

// warnOfLost names the files that a finished refill has not brought back, unless they had to go.
func (s *session) warnOfLost(ctx context.Context) error {
	lost := s.lost.versions
	if lost == nil || s.j.Summary().Fill != journal.Filled {
		return nil
	}
	maps.DeleteFunc(lost, func(path string, _ record.Version) bool {
		rel := s.o.relative(path)
		if s.desired.Has(rel) || !s.filter.Takes(rel) {
			return true
		}
		_, err := s.dir.files().Lstat(rel) // a directory that was replaced may have it
		return err == nil
	})
	causes, err := s.fetcher.Causes(ctx, lost)
	if err != nil {
		return err
	}
	maps.DeleteFunc(lost, func(path string, _ record.Version) bool {
		return slices.Contains([]Absence{Expired, Revoked, TakenBack, Confirmed, Accepted}, causes[path])
	})
	s.lost.versions = nil
	if paths := slices.Sorted(maps.Keys(lost)); len(paths) > 0 {
		s.o.Log.Warn("files of the emptied directory do not return, even if their removal was held: "+
			"if you need them, restore their values or the right to read them", "dir", s.o.Dir, "files", len(paths), "first", paths[:min(len(paths), maxProblems)])
	}
	return nil
}
