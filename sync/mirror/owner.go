package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"syncagent/configs/usertext"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// ids are the numbers of Options.Owner and Options.Group; -1 if one is not set. A user that is removed and added again may get another
// number, and the old one may go to someone else. So the names are looked up before each pass.
type ids struct{ user, group int }

func lookUpIDs(owner, group string) (found ids, err error) {
	found = ids{-1, -1}
	if owner != "" {
		found.user, err = usertext.User(owner)
		if err != nil {
			return found, fmt.Errorf("owner: %w", err)
		}
	}
	if group != "" {
		found.group, err = usertext.Group(group)
		if err != nil {
			return found, fmt.Errorf("group: %w", err)
		}
	}
	return found, nil
}

// isName reports whether an owner or group is set, and not as a number.
func isName(owner string) bool { return strings.Trim(owner, "0123456789") != "" }

// lookUpOwner returns the present numbers, or with an error the last known ones.
func (m *Mirror) lookUpOwner() (ids, error) {
	found, err := m.lookUp(m.o.Owner, m.o.Group)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.ids = found
	}
	return m.ids, err
}

// ownership is the owner and group that a session gives to files.
type ownership struct {
	s *session
	ids
	unknown error // why their names cannot be looked up at present
}

// check ends the session if owner or group have another number.
func (o *ownership) check() error {
	var now ids
	now, o.unknown = o.s.m.lookUpOwner()
	if now != o.ids {
		return fmt.Errorf("the owner or group of %s has another number: %w", o.s.m.o.Dir, errStartAgain)
	}
	return nil
}

// follow gives the mirror's directories the new number of an owner or group whose name is the same. In ModeBoth it does so for
// the files, too; a mirror that pulls writes them again.
func (o *ownership) follow(was, is journal.Header) {
	s := o.s
	users, groups := map[int]int{}, map[int]int{}
	if was.User == is.User && was.UID != is.UID {
		users[was.UID] = is.UID
	}
	if was.Group == is.Group && was.GID != is.GID {
		groups[was.GID] = is.GID
	}
	if len(users)+len(groups) == 0 || s.m.o.File != "" {
		return
	}
	paths := s.j.Dirs()
	paths["."] = true
	if s.m.o.Mode == ModeBoth {
		s.j.EachFile(func(path string) { paths[path] = true })
	}
	for path := range paths {
		if err := s.top.Renumber(path, users, groups); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.m.o.Log.Warn("a path keeps the previous number of its owner or group", "dir", s.m.o.Dir, "path", path, "error", err)
		}
	}
}

// noteForced reports a file whose mode or owner the file system does not keep. Writing it again would not help, so it is not retried.
// A file that everybody may read, and can, is only worth a note.
func (s *session) noteForced(path string, has plan.Attrs) {
	if !has.Valid {
		return
	}
	mode := s.desired.Files[path].Mode
	if mode&has.Mode&0o004 != 0 && s.owner.ids == (ids{-1, -1}) {
		s.loose[path] = true
		return
	}
	s.drifted[path] = fmt.Sprintf("the file system does not keep modes or owners: the file should have mode %04o, and has mode %04o, "+
		"owner %d and group %d; use another file system, or settings that fit its mount options", mode, has.Mode, has.UID, has.GID)
}
