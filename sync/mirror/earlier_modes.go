package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Up to 0.9.0, a stored mode took precedence over Options.FileMode, and a chmod that widened a file was not published by default. An
// upgrade must change no file and no value, so the mirror accepts the modes that it finds under the journal of such a release.

// modesFile has the FileMode that applied at the upgrade, for as long as the setting stays, and otherwise noFileMode. It is missing
// beside the journal of an earlier release.
const (
	modesFile  = ".modes"
	noFileMode = "0000"
)

// adoptEarlierModes runs before the first plan of a session.
func (s *session) adoptEarlierModes(use purpose) error {
	if s.o.renders() {
		return nil
	}
	text, err := s.state.ReadFile(modesFile)
	upgraded := errors.Is(err, fs.ErrNotExist) && hasOwnFiles(s.j)
	if upgraded && s.o.publishes() {
		if err := s.acceptUnpublishedModes(); err != nil {
			return err
		}
	}
	record := fmt.Sprintf("%04o", s.o.FileMode)
	if !upgraded && string(text) != record { // whoever changes the setting asks for it to apply
		record = noFileMode
	}
	s.widerFiles.stay = record != noFileMode && s.o.Mode != ModePush
	if use == forPreview || string(text) == record {
		return nil
	}
	if err := s.state.WriteFile(modesFile, []byte(record)); err != nil { // the mirror must start on a full disk, too
		s.o.Log.Warn("cannot record the mirror's file_mode, so the next start may leave a change of modes out", "dir", s.o.Dir, "error", err)
	}
	return nil
}

// hasOwnFiles is false for a new journal, even if that has adopted files.
func hasOwnFiles(j *journal.Journal) (has bool) {
	j.EachBase(func(_ string, b plan.Base) { has = has || !b.Adopted() })
	return has
}

// acceptUnpublishedModes records the modes of the files whose chmod only Options.PreserveMode would publish.
func (s *session) acceptUnpublishedModes() error {
	var n journal.Record
	for _, path := range filesOf(s.j) {
		s.work.Step()
		i := plan.Item{Path: path, NoGroupWrite: s.o.withholdsGroupWrite()}
		i.Base, i.HasBase = s.j.Base(path)
		i.Desired, i.HasDesired = s.desired.At(path)
		if s.dir.observe(&i) != nil || !i.Chmodded() || i.ModeChanged(false) {
			continue
		}
		i.Base.Mode = i.OnDisk.Mode
		if i.Base.Kept.Mode != 0 && i.Desired.Unchosen() {
			i.Base.Kept.Mode = i.OnDisk.Mode
		}
		n.Base = append(n.Base, journal.NewFile(path, "", i.Base))
	}
	if len(n.Base) == 0 {
		return nil
	}
	return s.j.Append(n)
}

// widerFiles are the files to which an earlier release gave a stored mode that is wider than Options.FileMode. An application may depend
// on that, so each stays until its next write, or until an operator agrees to close it.
type widerFiles struct {
	site
	board *board

	stay    bool       // the journal may have such files
	found   layout.Set // at their last comparison
	closing layout.Set // in this pass
}

func (w *widerFiles) beginPass() {
	w.closing = w.board.filesToClose()
	for path := range w.closing {
		w.todo.mark(path)
	}
}

// spare takes an item that has been observed, and makes it unchanged if its file is to stay wider.
func (w *widerFiles) spare(i *plan.Item) {
	delete(w.found, i.Path)
	if !w.stay || i.OnDisk.AttrsOK || !hasStoredMode(i.Base, i.Desired) {
		return
	}
	earlier := *i
	earlier.Desired.Setting, earlier.Base.Kept.Mode = 0, 0
	if w.dir.observe(&earlier) != nil || !earlier.Unchanged() {
		return
	}
	w.found[i.Path] = true
	if w.closing[i.Path] {
		i.Closes = true
	} else {
		i.Desired, i.OnDisk = earlier.Desired, earlier.OnDisk
	}
}

// hasStoredMode reports whether a base is that of the desired version, written with the very mode of the value.
func hasStoredMode(b plan.Base, d plan.Desired) bool {
	return d.SourceMode != 0 && b.Version == d.Version && (b.Mode == 0 || b.Mode == fs.FileMode(d.SourceMode))
}

func (w *widerFiles) endPass() {
	maps.DeleteFunc(w.found, func(path string, _ bool) bool {
		b, _ := w.j.Base(path)
		return !hasStoredMode(b, w.desired.Files[path])
	})
	w.board.postWider(maps.Clone(w.found))
}

// describe returns the alarm about these files; empty if there are none.
func (w *widerFiles) describe() string {
	if len(w.found) == 0 {
		return ""
	}
	first := slices.Min(slices.Collect(maps.Keys(w.found)))
	stored := fs.FileMode(w.desired.Files[first].SourceMode)
	return fmt.Sprintf("some files are wider than file_mode %04o, first %s with mode %04o, and each closes at its next write. "+
		"To close them now, run `syncagent mirror confirm` for this mirror; if they must stay open, remove or widen file_mode, "+
		"and store private modes with the other values", w.o.FileMode, filepath.Join(w.o.Dir, first), stored)
}
