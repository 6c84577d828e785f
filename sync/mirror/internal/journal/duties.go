package journal

import (
	"iter"
	"maps"
	"slices"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/plan"
)

// This file has the part of the state that decides what a mirror does next, so that a restart changes no decision: what commands
// gave up on, and the last good state.

// Blind says that a release up to 0.7.0 has put files in place that their check could not see. The zero value means that it has not.
type Blind struct {
	Check string `json:"check,omitempty"` // digest of its settings
	Why   string `json:"why,omitempty"`
}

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

// Rollout says what a rollout has done to a path. A zero version is no value.
type Rollout struct {
	Before, During record.Version
	Hides          bool // the store has another version than Before, which was pending
}

type rolloutFile struct {
	Path   string `json:"path"` // of the source
	Before string `json:"before"`
	During string `json:"during"`
	Hides  bool   `json:"hides,omitempty"`
}

// Rollouts returns a copy of what SetRollouts has recorded. It is not nil.
func (j *Journal) Rollouts() map[string]Rollout {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.state.rollouts)
}

// SetRollouts records all paths that rollouts have changed, by the source's paths. It writes nothing if they are the same as before.
func (j *Journal) SetRollouts(all map[string]Rollout) error {
	if maps.Equal(all, j.Rollouts()) {
		return nil
	}
	return j.Append(rolloutsRecord(all))
}

func rolloutsRecord(all map[string]Rollout) Record {
	files := make([]rolloutFile, 0, len(all))
	for path, r := range all {
		files = append(files, rolloutFile{path, r.Before.String(), r.During.String(), r.Hides})
	}
	return Record{Rollouts: &files}
}

// parseRollouts decodes the rollouts in a record. If the record has none, it returns before unchanged.
func parseRollouts(files *[]rolloutFile, before map[string]Rollout) (map[string]Rollout, error) {
	if files == nil {
		return before, nil
	}
	all := make(map[string]Rollout, len(*files))
	for _, f := range *files {
		had, _, err := record.ParseVersion(f.Before)
		if err != nil {
			return nil, err
		}
		during, _, err := record.ParseVersion(f.During)
		if err != nil {
			return nil, err
		}
		all[f.Path] = Rollout{had, during, f.Hides}
	}
	return all, nil
}

// Failure says that a trigger gave up on changes. It lasts until the trigger's next run ends.
type Failure struct {
	Why   string            `json:"why"`
	Paths map[string]string `json:"paths"` // path -> write
}

// NewMarks returns marks that ask a trigger for a run.
func NewMarks(trigger string, paths []string, seq uint64) []DueMark {
	marks := make([]DueMark, len(paths))
	for n, path := range paths {
		marks[n] = DueMark{Trigger: trigger, Path: path, Seq: seq}
	}
	return marks
}

// DueOf returns a copy of the changes that one trigger has not seen, by path.
func (j *Journal) DueOf(trigger string) map[string]Mark {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.state.due[trigger])
}

// GaveUp returns the failures of triggers, by name. The caller must not change their paths.
func (j *Journal) GaveUp() map[string]Failure {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.state.gaveUp)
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
	files := slices.Clone(j.state.Staged)
	for _, u := range j.state.Undo {
		if u.Old != nil {
			files = append(files, *u.Old)
		}
	}
	for _, f := range files {
		b, _ := f.Base() // apply has looked at it
		ofBase(f.Path, b)
	}
	for path, g := range j.state.good {
		if withGood && !g.Version.IsZero() {
			fn(path, g)
		}
	}
}

// BaseAfter returns the base of a path after its rollback; false if it has none. Left says that its file is not back.
func (j *Journal) BaseAfter(t Undo, left bool) (b plan.Base, based bool, err error) {
	if t.Old != nil {
		b, err = t.Old.Base()
	}
	now, written := j.Base(t.Path)
	if now.Kept.Lost { // the file that comes back may be a copy, which lacks the owner too
		b.Kept = now.Kept
	}
	if !left || t.Old == nil && !written {
		return b, t.Old != nil, err
	}
	if written {
		b.Hash, b.Size, b.Mode, b.Forced = now.Hash, now.Size, now.Mode, now.Forced
		b.Kept = now.Kept
	}
	b.Left = new(now.Written())
	return b, true, err
}

// Left returns those of the paths that a rollback could not put back, sorted.
func (j *Journal) Left(paths iter.Seq[string]) []string {
	return slices.DeleteFunc(slices.Sorted(paths), func(path string) bool {
		b, _ := j.Base(path)
		return b.Left == nil
	})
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

// applyDuties is the part of apply for this file.
func (l *state) applyDuties(n Record, good map[string]Good) {
	if n.Refused != nil {
		l.absent = n.Refused.withVerdict()
	}
	if n.Stop != nil {
		l.stop = *n.Stop
	}
	if n.Blind != nil {
		l.Blind = *n.Blind
	}
	if n.Fill != nil {
		l.Fill = *n.Fill
		clear(l.good)
	}
	maps.Copy(l.good, good)
	maps.Copy(l.gaveUp, n.GaveUp)
	if n.Decided || n.Ran != nil {
		l.promoteAll()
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

// writeDuties is the part of writeLines for this file.
func (l *state) writeDuties(add func(Record)) {
	if l.absent != (absent{}) {
		add(Record{Refused: &l.absent})
	}
	if l.stop.On {
		add(Record{Stop: &l.stop})
	}
	if l.Blind != (Blind{}) {
		add(Record{Blind: &l.Blind})
	}
	if l.Fill != Filled {
		add(Record{Fill: &l.Fill})
	}
	if len(l.rollouts) > 0 {
		add(rolloutsRecord(l.rollouts))
	}
	if len(l.gaveUp) > 0 {
		add(Record{GaveUp: l.gaveUp})
	}
	for path, g := range l.good {
		add(Record{Good: []goodFile{{path, g.Version.String(), g.MadeOf}}})
	}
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
