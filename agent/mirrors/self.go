package mirrors

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"syncagent/agent/config"
	"syncagent/internal/selfpath"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
	"syncagent/sync/trigger"
)

// Self puts the name of this host in place of {self} in settings. Earlier releases took the word literally, so a mirror or template
// that has files under it keeps its paths as they are written.
type Self struct {
	StateDir string                 // see Setup
	Name     func() (string, error) // is called only if the name is needed; nil: all paths stay as they are
}

func (s Self) expand(paths ...*string) error {
	if s.Name == nil {
		return nil
	}
	name, err := s.Name()
	if err != nil {
		return err
	}
	for _, p := range paths {
		*p = selfpath.Expand(*p, name)
	}
	return nil
}

// Mirror changes the prefix and the directory of a mirror. The directory may be the file of a single value.
func (s Self) Mirror(prefix, dir *string) error {
	if !selfpath.In(*prefix, *dir) || s.hasFiles(path.Clean(*prefix), *dir) {
		return nil
	}
	return s.expand(prefix, dir)
}

func (s Self) hasFiles(prefix, dir string) bool {
	dir, _ = filepath.Abs(dir) // the mirror reports that error
	mayBeSingle := filepath.Base(dir) == path.Base(prefix)
	return mirror.HasFiles(s.StateDir, dir, prefix) || mayBeSingle && mirror.HasFiles(s.StateDir, filepath.Dir(dir), prefix)
}

// Triggers returns the triggers for a mirror whose paths Mirror has changed.
func (s Self) Triggers(mc *config.MirrorConfig, written []trigger.Spec) ([]trigger.Spec, error) {
	specs := slices.Clone(written)
	for i := range specs {
		at := &specs[i].Path
		needsName := selfpath.In(*at) && selfpath.Overlap(mc.Prefix, *at)
		if !needsName || selfpath.In(mc.Prefix) || s.hasFiles(*at, mc.Target()) {
			continue
		}
		if err := s.expand(at); err != nil {
			return nil, err
		}
	}
	return specs, nil
}

// Template changes the source, the destination and the prefix of a template.
func (s Self) Template(t *config.TemplateConfig) error {
	if !selfpath.In(t.Source, t.Destination, t.Prefix) || existsLiterally(t.Source) || existsLiterally(t.Destination) {
		return nil
	}
	used := template.Remembered(template.MemoryFile(s.StateDir, t.Destination))
	if selfpath.In(slices.Collect(maps.Keys(used))...) {
		return nil
	}
	return s.expand(&t.Source, &t.Destination, &t.Prefix)
}

// existsLiterally reports whether a file exists that has {self} in its path.
func existsLiterally(file string) bool {
	if !selfpath.In(file) {
		return false
	}
	_, err := stall.Read(file, func() (fs.FileInfo, error) { return os.Lstat(file) })
	return err == nil
}
