package mirror

import (
	"context"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"syncagent/internal/filemode"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// A value is as private as its file really is, see push_shelters.go. But the two can come to differ:
//   - A public value stays public in a directory that was closed all along, because other hosts may serve it. That is an alarm.
//   - A private value stays private if its file is rewritten with a public mode: an editor may have exposed a key. That is a note.

// hazards finds the published files whose values differ in this way. A nil one finds none.
type hazards struct {
	site
	shelters      *shelters
	exposed       layout.Set // files that other users can read on other hosts, but not here
	privateValues layout.Set // public files whose values are private
}

func newHazards(at site, dirs *shelters) *hazards {
	return &hazards{site: at, shelters: dirs, exposed: layout.Set{}, privateValues: layout.Set{}}
}

func (h *hazards) beginPass() {
	if h != nil && h.todo.isFull() {
		clear(h.exposed)
		clear(h.privateValues)
	}
}

// noteFile takes an item after shelters.noteFile, and remembers whether file and value differ.
func (h *hazards) noteFile(i *plan.Item) {
	if h == nil {
		return
	}
	delete(h.exposed, i.Path)
	delete(h.privateValues, i.Path)
	if i.Ignored || i.OnDisk.Kind != plan.Regular {
		return
	}
	if i.IsExposed() {
		h.exposed[i.Path] = true
	}
	isOpenHere := !filemode.KeepsOthersOut(i.OnDisk.Mode) && !i.Closed.Private() && !i.OnDisk.Forced.Valid
	if isOpenHere && !i.IsPublic() {
		h.privateValues[i.Path] = true
	}
}

// notePublished takes an edit that the source has now.
func (h *hazards) notePublished(e edit) {
	if !e.Delete && e.item.Published && e.item.IsExposed() && !filemode.Private(e.stored) {
		h.exposed[e.item.Path] = true
	}
}

// describeExposed returns the alarm about the exposed files; empty if there are none.
func (h *hazards) describeExposed() string {
	if h == nil || len(h.exposed) == 0 {
		return ""
	}
	first := slices.Min(slices.Collect(maps.Keys(h.exposed)))
	shelter := layout.Parent(first)
	for shelter != "." && h.shelters.wayTo(layout.Parent(shelter)).closed.Private() {
		shelter = layout.Parent(shelter)
	}
	return filemode.ExposedAlarm(filepath.Join(h.o.Dir, first), filepath.Join(h.o.Dir, shelter))
}

// notes names the first public file whose value is private. It looks again, since the pass may have changed either mode after noteFile.
func (h *hazards) notes() []string {
	if h == nil || filemode.KeepsOthersOut(h.o.fileMode()) { // with such a file_mode, the user wants private values
		return nil
	}
	var changes []filemode.PrivateChange
	for _, path := range slices.Sorted(maps.Keys(h.privateValues)) {
		stored := fs.FileMode(h.desired.Files[path].SourceMode)
		if !filemode.Private(stored) || h.todo.isMarked(path) {
			continue
		}
		file := filepath.Join(h.o.Dir, path)
		info, err := h.disk.Lstat(file)
		if err != nil || filemode.KeepsOthersOut(info.Mode()) {
			continue
		}
		changes = append(changes, filemode.PrivateChange{
			Path: "on other hosts, " + file, From: info.Mode().Perm(), To: stored, Value: h.o.absolute(path),
		})
		if len(changes) == 2 { // the note does not count them
			break
		}
	}
	return describePrivate(changes)
}

// adoptOpened has a mirror in ModePush adopt the values that were put again with the content and the public mode of their files, as
// the note advises. That would otherwise be reported as drift.
func (pub *publisher) adoptOpened(ctx context.Context, p *plan.Plan) error {
	opened := slices.DeleteFunc(slices.Clone(p.Drifted), func(i plan.Item) bool {
		return !i.IsPublic() || fs.FileMode(i.Desired.SourceMode) != i.OnDisk.Mode
	})
	same, err := pub.fetcher.SameContent(ctx, opened)
	if err != nil {
		return err
	}
	var adopted []edit
	for _, i := range opened {
		if same[i.Path] {
			e := edit{item: i, Path: pub.o.absolute(i.Path), Expires: i.Desired.Expires, base: i.Base}
			e.stored, e.bare = i.Desired.SourceMode, i.Desired.SourceMode
			e.base.Version, e.base.Mode = i.Desired.Version, i.OnDisk.Mode
			adopted = append(adopted, e)
		}
	}
	if len(adopted) == 0 {
		return nil
	}
	p.Drifted = slices.DeleteFunc(p.Drifted, func(i plan.Item) bool { return same[i.Path] })
	return pub.markInSync(adopted)
}
