package unit

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"syncagent/cmd/syncagent/internal/cli"
)

// NoteNoValue says what a mirror without values has at its destination, if the user may have meant a single file.
func NoteNoValue(env *cli.Env, prefix, destination string) {
	if path.Base(prefix) != filepath.Base(destination) {
		return
	}
	info, err := os.Lstat(destination)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		env.Note("%s does not exist until a value comes", destination)
	case err == nil && info.IsDir():
		env.Note("%s is a directory for now; if you meant a single file, put a value at %s", destination, prefix)
	}
}
