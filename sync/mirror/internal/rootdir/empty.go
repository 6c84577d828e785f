package rootdir

import (
	"errors"
	"path/filepath"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// RemoveEmpty removes a directory that has only its marker with this ID, which is not locked, and perhaps an empty generation. It calls
// forget before the marker goes, because a journal without its marker can halt a mirror.
func RemoveEmpty(dir, id, generation string, forget func() error) (removed bool, err error) {
	err = withIdle(dir, "", id, func(r *Root, _ Marker) error {
		entries, err := r.Dir.Entries()
		if err != nil {
			return err
		}
		own := layout.NewSet(layout.Marker, layout.LiveLink, layout.NextDir, generation)
		for _, e := range entries {
			if !own[e.Name()] {
				return nil
			}
		}
		if err := forget(); err != nil {
			return err
		}
		for _, e := range entries {
			if err := r.Dir.RemoveAll(e.Name()); err != nil {
				return err
			}
		}
		removed = true
		return nil
	})
	if !removed {
		return false, err
	}
	above, err := fsys.OS{}.OpenDir(filepath.Dir(dir)) // only now: NFS keeps a name for the open marker
	if err != nil {
		return false, err
	}
	err = errors.Join(above.Remove(filepath.Base(dir)), above.Sync(), above.Close())
	return err == nil, err
}
