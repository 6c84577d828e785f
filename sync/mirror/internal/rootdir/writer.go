package rootdir

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"

	"syncagent/internal/safepath"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// WriterOf finds a mirror that can write a file, and returns the path of its marker; "" if there is none. The path of the file must be
// absolute and without links.
func WriterOf(file string) string {
	markers := []string{filepath.Join(filepath.Dir(file), fsys.SharedOS(filepath.Base(file)).NameOnDisk(layout.Marker))}
	for at := file; at != filepath.Dir(at); at = filepath.Dir(at) {
		markers = append(markers, filepath.Join(filepath.Dir(at), layout.Marker))
	}
	for _, name := range markers {
		if _, err := os.Lstat(name); err == nil && !onlyPublishes(name) {
			return name
		}
	}
	return ""
}

// onlyPublishes reports whether a marker can be read, and says that its mirror writes no files.
func onlyPublishes(name string) bool {
	f, err := safepath.Open(name)
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // opened for reading
	text, err := io.ReadAll(io.LimitReader(f, 4096))
	var m marker
	return err == nil && json.Unmarshal(bytes.TrimPrefix(text, []byte(markerComment)), &m) == nil && m.Push
}
