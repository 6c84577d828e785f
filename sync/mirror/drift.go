package mirror

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"syncagent/sync/mirror/internal/plan"
)

// A mirror that pulls undoes local edits, and logs their paths. The status names a file that some program keeps editing. For the edits of
// the mirror's own commands, see drift_loop.go.

const (
	manyRewrites  = 3                // undone edits of one file that make a series
	rewritesEnd   = 10 * time.Minute // without an edit, after which the series is over
	maxRewritten  = 1000             // files that are counted at a time
	maxDriftLines = 100              // in the log, for one outcome
)

// rewrites counts the undone edits by path. It outlasts a session.
type rewrites map[string]rewrite

type rewrite struct {
	count int
	last  time.Time
}

func (r rewrites) add(path string, now time.Time) {
	if known, counted := r[path]; counted || len(r) < maxRewritten {
		r[path] = rewrite{known.count + 1, now}
	}
}

// frequent returns the paths that keep being edited, sorted. It forgets the series that are over.
func (r rewrites) frequent(now time.Time) (paths []string) {
	maps.DeleteFunc(r, func(_ string, one rewrite) bool { return now.Sub(one.last) > rewritesEnd })
	for path, one := range r {
		if one.count >= manyRewrites {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// localEdit says what has happened to the mirror's file on this host; empty: nothing.
func localEdit(i plan.Item) string {
	switch {
	case !isOwn(i), i.Base.Left != nil, i.Closes:
		return ""
	case i.Edited():
		return "content"
	case !i.HasDesired:
		return ""
	case i.OnDisk.Kind == plan.Absent:
		return "removal"
	case !i.OnDisk.AttrsOK && !i.RemoteChange():
		return "mode or owner, unless the settings have changed"
	}
	return ""
}

// noteUndone reports the local edits among files that have been replaced or removed.
func (l *ledger) noteUndone(items []plan.Item) {
	if l.o.Mode != ModePull {
		return
	}
	edits := 0
	for _, i := range items {
		edit := localEdit(i)
		if _, failed := l.todo.failure(i.Path); failed || edit == "" {
			continue
		}
		l.loops.undone(i.Path)
		edits++
		if edits <= maxDriftLines {
			l.o.Log.Warn("a local edit was undone", "dir", l.o.Dir, "path", i.Path, "edit", edit)
		}
		if !i.RemoteChange() {
			l.rewrites.add(i.Path, time.Now())
		}
	}
	if edits > maxDriftLines {
		l.o.Log.Warn("more local edits were undone", "dir", l.o.Dir, "files", edits-maxDriftLines)
	}
}

// rewriteNotes returns a note for each of the first files that keep being edited.
func (l *ledger) rewriteNotes() (notes []string) {
	advice := "exclude it from the mirror"
	if l.o.File != "" {
		advice = "let the command write another file"
	}
	for _, path := range l.rewrites.frequent(time.Now()) {
		_, drifted := l.todo.found().drifted[path]
		if _, own := l.j.Base(path); own && !drifted && len(notes) < maxProblems {
			notes = append(notes, fmt.Sprintf("%s keeps being rewritten on this host, and the mirror undoes that each time: if a command builds it, %s",
				path, advice))
		}
	}
	return notes
}
