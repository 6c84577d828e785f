package rootdir

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/internal/filter"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// Reach says which files other hosts can change through a mirror. The zero value means all.
type Reach struct {
	Push    bool     `json:"push,omitempty"`    // none: the mirror only publishes
	Include []string `json:"include,omitempty"` // see filter.Patterns
	Exclude []string `json:"exclude,omitempty"`
}

// recorded returns what a marker says of the reach: no patterns that are of no use, or that a marker cannot hold.
func (r Reach) recorded(prefix string) Reach {
	const roomForID = 100
	text, err := json.Marshal(Marker{Prefix: prefix, Reach: r})
	var read Marker
	if r.Push || err != nil || len(text) > layout.MaxMarker-roomForID || json.Unmarshal(text, &read) != nil || !read.equal(r) {
		return Reach{Push: r.Push}
	}
	return r
}

func (r Reach) equal(o Reach) bool {
	return r.Push == o.Push && slices.Equal(r.Include, o.Include) && slices.Equal(r.Exclude, o.Exclude)
}

// covers reports whether r is sure to have every file of o.
func (r Reach) covers(o Reach) bool { return o.Push || r.equal(Reach{}) || r.equal(o) }

// has reports whether other hosts can change the file at a path below root.
func (r Reach) has(root, path string) bool {
	if r.Push {
		return false
	}
	if _, err := os.Lstat(filepath.Join(root, strings.ToUpper(layout.Marker))); err == nil {
		return true // the file system ignores case, and patterns do not
	}
	f, err := filter.New(r.Include, r.Exclude)
	return err != nil || f.Takes(path) || strings.HasPrefix(path, layout.OwnPrefix) // such as a generation
}

// WriterOf finds a mirror that can write a file, and returns the path of its marker; "" if there is none. The path of the file must be
// absolute and without links.
func WriterOf(file string) string {
	if own := filepath.Join(filepath.Dir(file), fsys.MarkerOf(filepath.Base(file))); exists(own) {
		return own
	}
	for at := file; at != filepath.Dir(at); at = filepath.Dir(at) {
		root := filepath.Dir(at)
		name, path := filepath.Join(root, layout.Marker), strings.TrimPrefix(file[len(root):], "/")
		if exists(name) && MarkerAt(root, "").has(root, path) { // one that cannot be read has all files
			return name
		}
	}
	return ""
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

// Rendered reports whether a template has rendered a file, and whether that template is running.
func Rendered(file string) (rendered, running bool) {
	marker := fsys.MarkerOf(filepath.Base(file))
	if !exists(filepath.Join(filepath.Dir(file), marker)) || MarkerAt(filepath.Split(file)).Value {
		return false, false
	}
	return true, isLocked(filepath.Dir(file), marker)
}

func isLocked(path, marker string) bool {
	dir, err := fsys.OS{}.OpenDir(path)
	if err != nil {
		return true // as fsys.Locked assumes
	}
	defer dir.Close() //nolint:errcheck // opened for reading
	return fsys.Locked(dir, marker)
}
