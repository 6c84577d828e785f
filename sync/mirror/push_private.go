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

// A new value is as private as its file really is, below the directories from the root on. But a file and its value can come to differ:
//   - A public value stays public if its directory is closed, because other hosts may serve it. That is an alarm.
//   - A private value stays private if its file is rewritten with a public mode: an editor may have exposed a key. That is a note.

// noteFile takes an item that has been examined. It sets Closed and Published, and remembers whether file and value differ.
func (h *hazards) noteFile(i *plan.Item) {
	if h == nil {
		return
	}
	delete(h.exposed, i.Path)
	delete(h.privateValues, i.Path)
	if i.Ignored || i.OnDisk.Kind != plan.Regular {
		return
	}
	i.Closed = h.closedAt(layout.Parent(i.Path))
	i.Published = isOwn(*i) && (i.HasDesired || i.Absence == plan.Withdrawn)
	if i.Published && filemode.Private(i.Desired.SourceMode) && h.dir.files().ShowsOnlyMask(i.Path, i.OnDisk.Mode) {
		i.Closed |= 0o070 // setfacl for one user must not open the value to a group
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
	if !e.Delete && e.item.Published && e.item.IsExposed() && !filemode.Private(e.Mode) {
		h.exposed[e.item.Path] = true
	}
}

// closedAt returns who cannot enter a directory, or one above it up to the root.
func (h *hazards) closedAt(dir string) filemode.Closed {
	closed, known := h.closed[dir]
	if known {
		return closed
	}
	if dir != "." {
		closed = h.closedAt(layout.Parent(dir))
	}
	closed = closed.Enter(h.dir.files().DirAccess(dir))
	h.closed[dir] = closed
	return closed
}

// describeExposed returns the alarm about the exposed files; empty if there are none.
func (h *hazards) describeExposed() string {
	if h == nil || len(h.exposed) == 0 {
		return ""
	}
	first := slices.Min(slices.Collect(maps.Keys(h.exposed)))
	shelter := layout.Parent(first)
	for shelter != "." && h.closedAt(layout.Parent(shelter)).Private() {
		shelter = layout.Parent(shelter)
	}
	return filemode.ExposedAlarm(filepath.Join(h.o.Dir, first), filepath.Join(h.o.Dir, shelter))
}

// privateNotes returns the note about these files. The pass may have changed the mode of the file or of the value since noteFile.
func (h *hazards) privateNotes() []string {
	if filemode.KeepsOthersOut(h.o.fileMode()) { // a choice
		return nil
	}
	var changes []filemode.PrivateChange
	for _, path := range slices.Sorted(maps.Keys(h.privateValues)) {
		stored := fs.FileMode(h.desired.Files[path].SourceMode)
		if stored == 0 || !filemode.KeepsOthersOut(stored) || h.todo.isMarked(path) {
			continue
		}
		file := filepath.Join(h.o.Dir, path)
		info, err := h.disk.Lstat(file)
		if err != nil || filemode.KeepsOthersOut(info.Mode()) {
			continue
		}
		changes = append(changes, filemode.PrivateChange{
			Path: "on other hosts, " + file, From: info.Mode().Perm(), To: stored, Cause: filemode.PrivateCause{Value: h.o.absolute(path)},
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
			e := edit{item: i, Path: pub.o.absolute(i.Path), Mode: i.Desired.SourceMode, Expires: i.Desired.Expires, base: i.Base}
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
