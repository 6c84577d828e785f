package tree

import (
	"errors"
	"io"
	"os"

	"syncagent/sync/mirror/internal/layout"
)

// Create makes a private file that must not exist yet, and the directories above it. It is durable after Sync.
func (t *Tree) Create(path string, content io.Reader) error {
	parent, name := layout.Parent(path), layout.Name(path)
	if err := t.MakeDirs(parent); err != nil {
		return err
	}
	d, err := t.Open(parent)
	if err != nil {
		return err
	}
	f, err := d.Open(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	t.unsynced[parent] = true
	_, err = io.Copy(f, content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, d.Remove(name))
	}
	return nil
}
