package convert

import (
	"io/fs"
	"path"
)

// IsPrivate reports whether other users cannot read a regular file, or cannot enter a directory.
func IsPrivate(mode fs.FileMode) bool {
	return mode.IsRegular() && mode&0o004 == 0 || mode.IsDir() && mode&0o001 == 0
}

// shelterOf returns the nearest private directory above a relative name, up to "."; empty if there is none.
func shelterOf(name string, private func(dir string) bool) string {
	for dir := path.Dir(name); ; dir = path.Dir(dir) {
		if private(dir) {
			return dir
		}
		if dir == "." {
			return ""
		}
	}
}
