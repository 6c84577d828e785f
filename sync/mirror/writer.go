package mirror

import (
	"os"
	"path/filepath"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/rootdir"
)

// WriterOf returns the marker file of a mirror or template that can write a file, or nothing if there is none. It finds those of other
// processes, too. The path must be absolute and without links.
func WriterOf(file string) string { return rootdir.WriterOf(file) }

// Rendered reports whether a template has rendered a file, and whether that template is running.
func Rendered(file string) (rendered, running bool) {
	marker := fsys.MarkerOf(filepath.Base(file))
	if _, err := os.Lstat(filepath.Join(filepath.Dir(file), marker)); err != nil {
		return false, false
	}
	dir, err := fsys.OS{}.OpenDir(filepath.Dir(file))
	if err != nil {
		return true, true // as fsys.Locked assumes
	}
	defer dir.Close() //nolint:errcheck // opened for reading
	return true, fsys.Locked(dir, marker)
}
