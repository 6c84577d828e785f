package mirror

import (
	"errors"
	"time"

	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// In ModeBoth somebody may edit a file after the plan was made and before it is carried out. So a file is not overwritten:
// it is renamed, compared with what the plan rests on, and put back if it differs.

// putInPlace renames a staged file to its path.
func (s *session) putInPlace(f staged) error {
	var err error
	if f.item.OnDisk.Kind == plan.Directory {
		err = s.tree.RemoveEmptyDirs(f.item.Path)
	}
	switch {
	case err != nil:
		return err
	case s.m.o.Mode != ModeBoth:
		return s.tree.Move(f.temp, f.item.Path)
	case f.item.OnDisk.Kind == plan.Directory:
		err = tree.ErrChanged // what is there now was not seen yet
	default:
		err = s.tree.ReplaceObserved(f.item, f.temp)
	}
	if errors.Is(err, tree.ErrChanged) {
		s.publisher.settling[f.item.Path] = time.Now() // an edit: look again
	}
	return err
}

// removeFile removes a file that is not wanted any more.
func (s *session) removeFile(i plan.Item) error {
	if i.OnDisk.Kind == plan.Absent || i.OnDisk.Kind == plan.Directory {
		return nil // it is gone already, and only its trial was missing
	}
	if s.m.o.Mode != ModeBoth {
		return s.tree.Remove(i.Path)
	}
	err := s.tree.RemoveObserved(i)
	if errors.Is(err, tree.ErrChanged) {
		s.publisher.settling[i.Path] = time.Now()
	}
	return err
}
