package unit

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// NoteNoValue says what a mirror without values has at its destination, if the user may have meant a single file.
func NoteNoValue(note Printf, prefix, destination string) {
	if path.Base(prefix) != filepath.Base(destination) {
		return
	}
	info, err := os.Lstat(destination)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		note("%s does not exist until a value comes", destination)
	case err == nil && info.IsDir() && !hasOtherFiles(destination):
		note("%s is a directory, ready for the values below %s; a value at that path itself would make it a single file", destination, prefix)
	}
}

// hasOtherFiles reports whether a directory has more than the mirror's own bookkeeping. No file replaces such a directory.
func hasOtherFiles(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !strings.HasPrefix(e.Name(), ".syncagent") })
}
