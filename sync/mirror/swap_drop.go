package mirror

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// DropGenerations removes the old generations that the mirror of dir has left in its state directory. They may hold deleted secrets,
// and a mirror that was killed has not removed them. Call it when that mirror has stopped for good. The live files stay.
func DropGenerations(stateDir, dir string) error {
	state, err := fsys.OpenState(fsys.OS{}, stateDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer state.Close() //nolint:errcheck // opened for reading
	own := strings.TrimSuffix(journalFile(&Options{Dir: filepath.Clean(dir)}), ".journal")
	entries, err := state.Entries()
	for _, e := range entries {
		if name, ok := strings.CutPrefix(e.Name(), own); ok && layout.IsGeneration(name) {
			err = errors.Join(err, state.RemoveAll(e.Name()))
		}
	}
	return err
}
