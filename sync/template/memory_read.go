package template

import (
	"maps"
	"os"
	"path/filepath"

	"syncagent/crdtstore/record"
)

// Remembered returns the values that the last text was made of, by a file that MemoryFile has named.
func Remembered(file string) map[string]record.Version { return remembered(file).Shown() }

// RememberedIn returns the values that the last texts were made of, by the files that MemoryFile has named in a directory. It leaves
// out what it cannot read.
func RememberedIn(dir string) map[string]record.Version {
	versions := map[string]record.Version{}
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		if filepath.Ext(f.Name()) == ".used" {
			maps.Copy(versions, Remembered(filepath.Join(dir, f.Name())))
		}
	}
	return versions
}
