package rootdir

import (
	"fmt"
	"path/filepath"

	"syncagent/sync/mirror/internal/fsys"
)

// Dirs finds overlapping directories among thousands. The zero value is empty. Paths are clean and absolute.
type Dirs struct {
	at    map[string]string // path -> name
	above map[string]string // directory above a path -> name of the first such path
}

// Add adds a path under a name that is not empty.
func (d *Dirs) Add(path, name string) {
	if d.at == nil {
		d.at, d.above = map[string]string{}, map[string]string{}
	}
	d.at[path] = name
	for path != filepath.Dir(path) {
		path = filepath.Dir(path)
		if _, known := d.above[path]; known {
			return
		}
		d.above[path] = name
	}
}

// Overlap returns the name of an added path that equals this one, or is above or below it; "" if there is none.
func (d *Dirs) Overlap(path string) string {
	if below, ok := d.above[path]; ok {
		return below
	}
	for {
		if name, ok := d.at[path]; ok || path == filepath.Dir(path) {
			return name
		}
		path = filepath.Dir(path)
	}
}

// CheckEach returns an error for each root that overlaps with an earlier one or with a taken path, and nil for the others.
func CheckEach(roots, taken []string) []error {
	var used, mirrored Dirs
	for _, t := range taken {
		used.Add(fsys.Resolve(t), t)
	}
	errs := make([]error, len(roots))
	for i, r := range roots {
		resolved := fsys.Resolve(r)
		if resolved == "/" {
			errs[i] = fmt.Errorf("mirror %s: the root of the file system cannot be a mirror", r)
		} else if other := mirrored.Overlap(resolved); other != "" {
			errs[i] = fmt.Errorf("mirror %s overlaps with mirror %s", r, other)
		} else if other := used.Overlap(resolved); other != "" {
			errs[i] = fmt.Errorf("mirror %s overlaps with %s, which the agent uses", r, other)
		} else {
			mirrored.Add(resolved, r)
		}
	}
	return errs
}
