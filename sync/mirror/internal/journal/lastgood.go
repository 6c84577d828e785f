package journal

import (
	"maps"
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/plan"
)

// The last good state fills a lost directory, or a new host. The journal keeps only the paths at which it differs from the bases.

// Fill says whether the directory has had its first files.
type Fill string

// The values of Fill.
const (
	Filled    Fill = ""
	FirstFill Fill = "first"
	Refill    Fill = "again" // the directory was lost; LastGood returns all that it had
)

// Good is a path in the last good state.
type Good struct {
	Version record.Version // zero: no file
	MadeOf  string
}

type goodFile struct {
	Path    string `json:"path"`
	Version string `json:"version"`
	MadeOf  string `json:"made_of,omitempty"`
}

// LastGood returns the paths at which the last good state differs from the bases. A base is good once its trial and all its
// triggers have succeeded.
func (j *Journal) LastGood() map[string]Good {
	j.mu.Lock()
	defer j.mu.Unlock()
	good := maps.Clone(j.state.good)
	if j.state.Fill == Filled {
		maps.DeleteFunc(good, func(path string, g Good) bool {
			b := j.state.base[path]
			return b.Version == g.Version && b.Left == nil
		})
	}
	return good
}

// EachVersion calls fn, as of one moment, for every version that a file has, is about to get, or gets back in a rollback. WithGood adds
// the last good state. A zero version is a file of unknown content. Fn must not use the journal.
func (j *Journal) EachVersion(withGood bool, fn func(path string, v Good)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	ofBase := func(path string, b plan.Base) {
		if b.Left == nil || !b.Version.IsZero() {
			fn(path, Good{b.Version, b.MadeOf})
		}
		if b.Left != nil && !b.Left.IsZero() {
			fn(path, Good{Version: *b.Left})
		}
	}
	for path, b := range j.state.base {
		ofBase(path, b)
	}
	for _, f := range slices.Concat(j.state.Staged, oldFiles(j.state.Undo)) {
		b, _ := f.Base() // apply has looked at it
		ofBase(f.Path, b)
	}
	for path, g := range j.state.good {
		if withGood && !g.Version.IsZero() {
			fn(path, g)
		}
	}
}

// changing keeps the last good version of a path whose base is about to change. A fill has no state before it.
func (l *state) changing(path string) {
	if _, kept := l.good[path]; !kept && l.Fill == Filled {
		l.good[path] = Good{l.base[path].Version, l.base[path].MadeOf}
	}
}

// promote makes the base of a path its last good version, unless a command has yet to succeed with it.
func (l *state) promote(path string) {
	if l.Fill != Filled || len(l.Undo) > 0 || l.Swap != nil || l.base[path].Left != nil {
		return
	}
	for _, paths := range l.due {
		if _, due := paths[path]; due {
			return
		}
	}
	for _, f := range l.gaveUp {
		if _, failed := f.Paths[path]; failed {
			return
		}
	}
	delete(l.good, path)
}

func (l *state) promoteAll() {
	for path := range l.good {
		l.promote(path)
	}
}

// parseGood decodes the last good versions in a record.
func parseGood(files []goodFile) (map[string]Good, error) {
	good := make(map[string]Good, len(files))
	for _, f := range files {
		v, _, err := record.ParseVersion(f.Version)
		if err != nil {
			return nil, err
		}
		good[f.Path] = Good{v, f.MadeOf}
	}
	return good, nil
}

// lost returns the state after the directory was lost: no files, but the last good state to fill it with, and what was refused.
func (l *state) lost() *state {
	next := l.onlyKept()
	next.Fill, next.absent, next.good, next.rollouts = l.Fill, l.absent, maps.Clone(l.good), l.rollouts
	next.Blind = l.Blind // no check runs for the refill
	if l.Fill != Filled {
		return next
	}
	next.Fill = Refill
	for path, b := range l.base {
		if _, differs := l.good[path]; !differs {
			next.good[path] = Good{b.Version, b.MadeOf}
		}
	}
	return next
}
