package mirror

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
)

// The mode or list of a mirror's directory may be all that protects its files. So if the directory is lost, as in /run at a reboot,
// the new one gets the settings of the old one before it gets any file. So does each subdirectory that somebody had changed.

// rootFile has the settings of the root under the key ".". It is missing while that is bare.
const rootFile = ".root"

// subdirsFile has the subdirectories that somebody has changed.
const subdirsFile = ".subdirs"

// changedDir is one of them.
type changedDir struct {
	tree.DirSettings
	Lost bool `json:"lost,omitempty"` // it went with the root, and has had no file since
}

// rootSettings remembers the mode, owner and lists of the root, and of the changed directories below it.
type rootSettings struct {
	site
	saved   map[string]tree.DirSettings
	subdirs map[string]changedDir
}

// restore gives a root that has just been made the settings of the last one. The mirror's own owner and group come first.
func (r *rootSettings) restore() error {
	r.saved = recall[tree.DirSettings](r.state, rootFile)
	r.subdirs = recall[changedDir](r.state, subdirsFile)
	if r.j.Summary().Header.ID == "" && len(r.subdirs) > 0 { // the journal has started over
		for dir, old := range r.subdirs {
			r.subdirs[dir] = changedDir{DirSettings: old.DirSettings, Lost: true}
		}
		remember(r.state, subdirsFile, r.subdirs)
	}
	old, known := r.saved["."]
	if !known || !r.dir.root.Made {
		return nil
	}
	if r.dir.ids.user >= 0 {
		old.UID = uint32(r.dir.ids.user)
	}
	if r.dir.ids.group >= 0 {
		old.GID = uint32(r.dir.ids.group)
	}
	return r.dir.top.SetSettings(".", old)
}

// note records the present settings if they have changed.
func (r *rootSettings) note() {
	now, err := r.dir.top.SettingsOf(".")
	old, known := r.saved["."]
	switch {
	case err != nil, known && now.Equal(old):
		return
	case r.dir.top.Digest(now) != "":
		r.saved = map[string]tree.DirSettings{".": now}
	case known:
		r.saved = nil
	default:
		return
	}
	remember(r.state, rootFile, r.saved)
}

// noteSubdirs is note for the directories of the paths that a pass is about to compare.
func (r *rootSettings) noteSubdirs() {
	if r.o.Mode == ModePush || r.subdirs == nil { // it makes no directories, or has no root
		return
	}
	differs := false
	for dir, needed := range r.markedDirs() {
		old, known := r.subdirs[dir]
		next, keep := r.lookAt(dir, needed)
		if keep {
			r.subdirs[dir] = next
		} else {
			delete(r.subdirs, dir)
		}
		differs = differs || keep != known || (keep && (next.Lost != old.Lost || !next.Equal(old.DirSettings)))
	}
	if differs {
		remember(r.state, subdirsFile, r.subdirs)
	}
}

// markedDirs returns the directories that may have changed. Those that a value needs are true.
func (r *rootSettings) markedDirs() map[string]bool {
	dirs := map[string]bool{}
	add := func(dir string, needed bool) {
		for ; dir != "."; dir = layout.Parent(dir) {
			if was, seen := dirs[dir]; seen && (was || !needed) {
				return
			}
			dirs[dir] = needed
		}
	}
	for path := range r.todo.marked() {
		needed := r.desired.Has(path)
		if needed || r.todo.isFull() { // else an event may have named a directory
			path = layout.Parent(path)
		}
		add(path, needed)
	}
	if r.todo.isFull() {
		for dir := range r.subdirs {
			add(dir, false)
		}
	}
	return dirs
}

// lookAt returns what to remember of a subdirectory. Whoever removes an empty one gives up its settings.
func (r *rootSettings) lookAt(dir string, needed bool) (next changedDir, keep bool) {
	old, known := r.subdirs[dir]
	has, err := r.dir.files().SettingsOf(dir)
	switch {
	case err == nil:
		digest := r.dir.files().Digest(has)
		return changedDir{DirSettings: has}, digest != "" && digest != r.j.Inherited(dir)
	case known && (errors.Is(err, fs.ErrNotExist) || tree.IsObstacle(err)):
		return old, old.Lost || needed
	}
	return old, known
}

// makeDir makes a subdirectory, and reports whether that has got the settings of an earlier one.
func (r *rootSettings) makeDir(dir string) (restored bool, err error) {
	old, known := r.subdirs[dir]
	err = r.dir.files().MakeDir(dir)
	if err != nil || !known {
		return false, err
	}
	return true, r.dir.files().SetSettings(dir, old.DirSettings)
}

// restoreStaged gives the old settings to those directories of the next generation that the live one lacks.
func (r *rootSettings) restoreStaged() error {
	for _, dir := range slices.Sorted(maps.Keys(r.subdirs)) {
		staged := layout.NextDir + "/" + dir
		_, live := r.dir.files().Open(dir)
		_, next := r.dir.top.Open(staged)
		if next != nil || !errors.Is(live, fs.ErrNotExist) {
			continue
		}
		if err := r.dir.top.SetSettings(staged, r.subdirs[dir].DirSettings); err != nil {
			return err
		}
	}
	return nil
}
