package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"syncagent/internal/sys/ioerr"
	"syncagent/internal/sys/safepath"
	"syncagent/sync/mirror/internal/layout"
)

// CheckWritable returns why this process could not write the files or the journal of the mirror, whatever the source has. It leaves
// nothing on the disk, and may run beside a running mirror.
func (m *Mirror) CheckWritable() error {
	if err := safepath.Check(m.o.Dir); err != nil {
		return err
	}
	onlyReads := m.o.Mode == ModePush && HasMarker(m.o.Dir)
	if !onlyReads {
		if err := checkWritable(m.o.Dir); err != nil {
			return err
		}
	}
	return checkWritable(filepath.Dir(m.journalPath))
}

// checkWritable makes and removes a file in a directory, or in the nearest one above it if it is missing. Permissions alone would not
// tell: root has them all, also in /proc.
func checkWritable(dir string) error {
	at := dir
	for len(safepath.Existing(at)) == 0 && at != filepath.Dir(at) {
		at = filepath.Dir(at)
	}
	name := filepath.Join(at, layout.TempName())
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("cannot write to %s: %w", dir, ioerr.Reason(err))
	}
	_ = f.Close()                                                // it is empty
	if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) { // a running mirror may have swept it
		return err
	}
	return nil
}
