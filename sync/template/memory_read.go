package template

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"syncagent/internal/lease"
	"syncagent/internal/record"
)

// Remembered returns the values that the last text was made of, by a file that MemoryFile has named.
func Remembered(file string) map[string]record.Version { return remembered(file).Shown() }

// RememberedIn returns the values that the last texts were made of, by the files that MemoryFile has named in a directory. It leaves
// out what it cannot read.
func RememberedIn(dir string) map[string]record.Version {
	versions := map[string]record.Version{}
	for _, file := range memoriesIn(dir) {
		maps.Copy(versions, Remembered(file))
	}
	return versions
}

// RemembersTTL reports whether the files in a directory say that one of the values of RememberedIn has a TTL. Releases up to 0.6.0 say
// that only of public values in lists.
func RemembersTTL(dir string) bool {
	return slices.ContainsFunc(memoriesIn(dir), func(file string) bool { return len(WithTTL(file)) > 0 })
}

// WithTTL returns the paths of those values of Remembered that have a TTL, in no order.
func WithTTL(file string) (paths []string) {
	leases, listed := lease.NewBook(lease.Options{Name: file}), newExpiring(file).all()
	for path, v := range Remembered(file) {
		inList, _ := findListed(listed, path)
		if inList.Version == v || leases.Has(path, v) {
			paths = append(paths, path)
		}
	}
	return paths
}

// RemoveCopies removes the values that ended templates have saved in a directory to let others expire without the store,
// and those that their empty lists keep.
func RemoveCopies(dir string) (err error) {
	for _, file := range memoriesIn(dir) {
		err = errors.Join(err, saveListed(file+inputsSuffix, nil), saveListed(file+listsSuffix, nil))
	}
	return err
}

func memoriesIn(dir string) (files []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".used" {
			files = append(files, filepath.Join(dir, e.Name()))
		}
	}
	return files
}
