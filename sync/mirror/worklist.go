package mirror

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// worklist has the paths that a session has yet to compare, and the reasons why others are not as wanted. It belongs to the
// session's goroutine, and only its methods change it.
type worklist struct {
	prefix   string
	dirty    map[string]record.Version // paths to look at, with the version that made them so, if known
	full     bool                      // everything is dirty
	outdated int                       // writes of which the source does not have all any more; another pass follows
	findings
}

func newWorklist(prefix string) *worklist {
	return &worklist{prefix: prefix, dirty: map[string]record.Version{}, findings: findings{
		failing: map[string]string{}, held: layout.Set{}, retained: map[string]string{}, drifted: map[string]string{},
		taken: map[string]string{}, loose: layout.Set{}, linked: layout.Set{},
		lostAttributes: map[string]string{}, lostOwners: map[string]string{},
	}}
}

// findings are the reasons why paths are not as wanted. A path is in one of the first five maps at most. It is taken out when it is
// looked at again.
type findings struct {
	failing        map[string]string // it cannot be written, removed or put -> why
	held           layout.Set        // its removal is one of too many
	retained       map[string]string // nobody deleted it, and the source does not show it -> what is known
	drifted        map[string]string // the file differs from the source, and that is only reported -> how
	taken          map[string]string // its file belongs to a template or to another path -> to which
	loose          layout.Set        // public files whose mode the file system does not keep
	linked         layout.Set        // in ModeBoth, a link or a device has taken the place of the file
	emptied        []plan.Item       // those of held that were all files of the directory
	lostAttributes map[string]string // files that have lost extended attributes -> which
	lostOwners     map[string]string // files that have lost their owner, where that is no failure -> why
	uncomposable   string            // a failing path whose removal waits for a confirmation; see holdUncomposable
}

// found returns the findings for a report. The maps are shared, since they may have a million paths: callers only read them.
func (w *worklist) found() findings { return w.findings }

func (f *findings) noteRetained(path, why string)         { f.retained[path] = why }
func (f *findings) noteDrifted(path, how string)          { f.drifted[path] = how }
func (f *findings) noteTaken(path, by string)             { f.taken[path] = by }
func (f *findings) noteLoose(path string)                 { f.loose[path] = true }
func (f *findings) noteLinked(path string)                { f.linked[path] = true }
func (f *findings) noteLostAttributes(path, which string) { f.lostAttributes[path] = which }
func (f *findings) noteLostOwner(path, why string)        { f.lostOwners[path] = why }
func (f *findings) noteUncomposable(path string)          { f.uncomposable = path }
func (f *findings) forgetLostOwner(path string)           { delete(f.lostOwners, path) }
func (f *findings) forgetDrift()                          { clear(f.drifted) }

// removals returns a new set of the paths whose removal waits for a confirmation.
func (f *findings) removals() layout.Set {
	removals := maps.Clone(f.held)
	for p := range f.retained {
		removals[p] = true
	}
	if f.uncomposable != "" {
		removals[f.uncomposable] = true
	}
	return removals
}

// forgetLostAttributes ends the notes about a file that is written again.
func (f *findings) forgetLostAttributes(path string) {
	delete(f.lostAttributes, path)
	delete(f.lostOwners, path)
}

// forget takes a path out before it is looked at again.
func (f *findings) forget(path string) {
	delete(f.failing, path)
	delete(f.held, path)
	delete(f.retained, path)
	delete(f.drifted, path)
	delete(f.taken, path)
	delete(f.loose, path)
	delete(f.linked, path)
}

func (w *worklist) mark(path string) {
	if !w.isMarked(path) {
		w.dirty[path] = record.Version{}
	}
}

func (w *worklist) markFailing() {
	for path := range w.failing {
		w.mark(path)
	}
}

func (w *worklist) markChanged(path string, by record.Version) { w.dirty[path] = by }
func (w *worklist) changedBy(path string) record.Version       { return w.dirty[path] }
func (w *worklist) marked() iter.Seq[string]                   { return maps.Keys(w.dirty) }
func (w *worklist) countMarked() int                           { return len(w.dirty) }

func (w *worklist) isMarked(path string) bool {
	_, dirty := w.dirty[path]
	return dirty
}

// beginFull records that the caller marks every path. That holds until the next pass ends.
func (w *worklist) beginFull()   { w.full = true }
func (w *worklist) isFull() bool { return w.full }
func (w *worklist) beginPass()   { w.outdated = 0 }
func (w *worklist) endPass()     { w.full = false }

// hold ends the work on the paths whose removal a plan holds.
func (w *worklist) hold(p *plan.Plan) {
	w.emptied = p.Emptied
	for _, i := range slices.Concat(p.Emptied, p.Held) {
		w.done(i.Path)
		w.held[i.Path] = true
	}
}

// fail records why a path is not as wanted. It returns the error if that concerns more than this path.
func (w *worklist) fail(path string, err error) error {
	if fsys.AffectsAll(err) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("mirror %s: %w", record.Join(w.prefix, path), err)
	}
	w.setFailing(path, fsys.Describe(err))
	return nil
}

// setFailing ends the work on a path until its next retry.
func (w *worklist) setFailing(path, why string) {
	w.done(path)
	w.failing[path] = why
}

// isPending reports whether a path is not as wanted, as far as the session knows.
func (w *worklist) isPending(path string) bool {
	_, failing := w.failure(path)
	return w.isMarked(path) || failing
}

// done ends the work on a path.
func (w *worklist) done(path string) { delete(w.dirty, path) }

// outdate asks for another pass because of so many writes.
func (w *worklist) outdate(writes int)  { w.outdated += writes }
func (w *worklist) outdatedWrites() int { return w.outdated }

// failure returns why a path is failing.
func (w *worklist) failure(path string) (why string, failed bool) {
	why, failed = w.failing[path]
	return why, failed
}
