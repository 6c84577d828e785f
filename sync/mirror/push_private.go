package mirror

import (
	"context"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"syncagent/internal/private"
	"syncagent/sync/mirror/internal/plan"
)

// Programs such as tar give a file a private mode until it is complete. If it is published in between, its value stays private: the
// mirror cannot tell the later chmod from an editor that exposes a key. Only this host sees the difference, so it gets the note.

// noteMode remembers whether an item has a public file and a private value.
func (h *hazards) noteMode(i *plan.Item) {
	isOpenHere := i.OnDisk.Kind == plan.Regular && !private.Is(i.OnDisk.Mode) && !i.OnDisk.Forced.Valid
	if isOpenHere && !i.IsPublic() && !i.Ignored {
		h.privateValues[i.Path] = true
	} else {
		delete(h.privateValues, i.Path)
	}
}

// privateNotes returns the note about these files. The pass may have changed the mode of the file or of the value since noteMode.
func (h *hazards) privateNotes() []string {
	if private.Is(h.o.fileMode()) { // a choice
		return nil
	}
	var changes []private.Change
	for _, path := range slices.Sorted(maps.Keys(h.privateValues)) {
		stored := fs.FileMode(h.desired.Files[path].SourceMode)
		if stored == 0 || !private.Is(stored) || h.todo.isMarked(path) {
			continue
		}
		file := filepath.Join(h.o.Dir, path)
		info, err := h.disk.Lstat(file)
		if err != nil || private.Is(info.Mode()) {
			continue
		}
		changes = append(changes, private.Change{
			Path: "on other hosts, " + file, From: info.Mode().Perm(), To: stored, Cause: private.Cause{Value: h.o.absolute(path)},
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
			e := edit{item: i, Edit: Edit{Path: pub.o.absolute(i.Path), Mode: i.Desired.SourceMode, Expires: i.Desired.Expires}, base: i.Base}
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
