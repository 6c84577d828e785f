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

// RemoveMarker makes the directory of a mirror that has ended an ordinary one. The files stay.
func RemoveMarker(dir string) error { return removeMarker(dir, "") }

func removeMarker(dir, file string) error {
	top, err := fsys.SharedOS(file).OpenDir(dir)
	if err == nil {
		err = errors.Join(top.Remove(layout.Marker), top.Close())
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
