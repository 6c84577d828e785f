package savepoint

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// EditsDir in the state directory has the versions that KeepEdits has set aside. Its name keeps it out of savepoints.
const EditsDir = name + "-edits"

// KeepEdits keeps Restore from destroying files that somebody has edited since they were kept. Written has the contents that a mirror may
// have given each path. With inPlace an edit stays, and the earlier file is set aside. Otherwise the edit is set aside. It returns the
// names of what is set aside.
//
// Only the first call that succeeds does anything: after a part of Restore, the journals no longer say what was written.
func (p *Point) KeepEdits(written map[string][]plan.Base, inPlace bool) (aside []string, err error) {
	stateDir := filepath.Dir(p.dir)
	trial, err := ReadTrial(stateDir)
	if err != nil || trial.EditsKept {
		return nil, err
	}
	r := restorer{Point: p, trees: map[Root]*tree.Tree{}}
	defer r.close()
	state, err := r.tree(Root{Dir: stateDir})
	if err != nil {
		return nil, err
	}
	below := filepath.Join(EditsDir, time.Now().UTC().Format("20060102T150405.000"))
	for _, e := range p.entries {
		if !p.isVisible(e) {
			continue
		}
		t, err := r.tree(e.Root)
		if err != nil {
			return nil, err
		}
		if !r.isEdited(t, e, written[e.Path]) {
			continue
		}
		from, loser := t, e.Path
		if inPlace && e.Kind != directory {
			from, loser = p.files, e.Saved
			p.add(entry{Root: e.Root, Path: e.Path, Kind: edited})
		}
		if loser == "" {
			continue
		}
		as := filepath.Join(below, e.Path)
		if err := from.Save(loser, state, as); err != nil {
			return nil, fmt.Errorf("keep both versions of %s: %w", e.key(), err)
		}
		aside = append(aside, filepath.Join(stateDir, as))
	}
	if err := state.Sync(); err != nil {
		return nil, err
	}
	if err := p.flush(); err != nil {
		return nil, err
	}
	trial.EditsKept = true
	slices.Sort(aside)
	return aside, p.Record(trial)
}

// Spare keeps Restore from removing some of the directories that have come into the state directory since the savepoint.
func (p *Point) Spare(stays func(name string) bool) error {
	r := Root{Dir: filepath.Dir(p.dir)}
	t, err := r.Open()
	if err != nil {
		return err
	}
	defer t.Close()
	names, err := t.Root.Entries()
	for _, e := range names {
		if stays(e.Name()) {
			_, failed := p.keep(r, t, e.Name())
			err = errors.Join(err, failed)
		}
	}
	return errors.Join(err, p.flush())
}

// isEdited reports whether a path has a file that is neither the kept one nor one that a mirror has written.
func (r *restorer) isEdited(t *tree.Tree, e entry, written []plan.Base) bool {
	now, err := t.Lstat(e.Path)
	if err != nil || !now.Mode().IsRegular() || e.Kind == edited || r.isBack(e, now) {
		return false
	}
	return !slices.ContainsFunc(written, func(b plan.Base) bool {
		i := plan.Item{Path: e.Path, Base: b, HasBase: true}
		return t.Observe(&i) == nil && i.OnDisk.SameAsBase
	})
}

// isVisible reports whether an entry is in the root of a mirror, and none of the mirror's own.
func (p *Point) isVisible(e entry) bool {
	return p.entries[entry{Root: e.Root, Path: "."}.key()].Kind == mirrorRoot && e.Path != "." && !isOwn(e.Path)
}
