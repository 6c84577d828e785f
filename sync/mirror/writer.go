package mirror

import (
	"errors"
	"io/fs"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/rootdir"
)

// WriterOf returns the marker file of a mirror or template that can write a file, or nothing if there is none. It finds those of other
// processes, too. The path must be absolute and without links.
func WriterOf(file string) string { return rootdir.WriterOf(file) }

// Rendered reports whether a template has rendered a file, and whether that template is running.
func Rendered(file string) (rendered, running bool) { return rootdir.Rendered(file) }

// ValueIn returns the path of the value that the mirror of a single file has written there, and whether that mirror is running. The path
// is empty for other files.
func ValueIn(file string) (value string, running bool) { return rootdir.ValueIn(file) }

// RemoveMarker makes the directory of a mirror that has ended an ordinary one. The files stay.
func RemoveMarker(dir string) error {
	top, err := fsys.OS{}.OpenDir(dir)
	if err == nil {
		err = errors.Join(top.Remove(layout.Marker), top.Close())
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
