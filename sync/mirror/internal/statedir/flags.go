package statedir

import (
	"errors"

	"syncagent/sync/mirror/internal/fsys"
)

// A flag is an empty directory whose presence records one fact. Earlier releases ignore it, unlike a new field of the journal.

// HasFlag reports whether a flag is set.
func (s State) HasFlag(flag string) bool {
	_, err := s.disk.Lstat(s.Path(s.Name(flag)))
	return err == nil
}

// SetFlag sets or clears a flag. It writes only if that is a change.
func (s State) SetFlag(flag string, set bool) error {
	if s.HasFlag(flag) == set {
		return nil
	}
	return s.With(func(dir fsys.Dir) error {
		if set {
			return errors.Join(dir.Mkdir(s.Name(flag), 0o700), dir.Sync())
		}
		return errors.Join(dir.Remove(s.Name(flag)), dir.Sync())
	})
}
