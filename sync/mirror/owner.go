package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"

	"syncagent/internal/text/usertext"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/tree"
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

// ownership is the owner and group that a session gives to files.
type ownership struct {
	o      *Options
	lookUp func(owner, group string) (ids, error)
	last   *atomic.Pointer[ids] // of the last successful look-up, in any session

	ids     ids
	unknown error // why their names cannot be looked up at present
}

func newOwnership(o *Options, lookUp func(owner, group string) (ids, error), last *atomic.Pointer[ids]) *ownership {
	own := &ownership{o: o, lookUp: lookUp, last: last}
	own.ids = own.present()
	return own
}

// present returns the present numbers, or the last known ones.
func (own *ownership) present() ids {
	found, err := own.lookUp(own.o.Owner, own.o.Group)
	own.unknown = err
	if err != nil {
		return *own.last.Load()
	}
	own.last.Store(&found)
	return found
}

// numbers returns those with which the session began.
func (own *ownership) numbers() ids { return own.ids }

// lookUpError returns why the last look-up has failed.
func (own *ownership) lookUpError() error { return own.unknown }

// check ends the session if owner or group have another number.
func (own *ownership) check() error {
	if own.present() != own.ids {
		return fmt.Errorf("the owner or group of %s has another number: %w", own.o.Dir, errStartAgain)
	}
	return nil
}

// follow gives the mirror's directories the new number of an owner or group whose name is the same. In ModeBoth it does so for
// the files, too; a mirror that pulls writes them again.
func (own *ownership) follow(was, is journal.Header, j *journal.Journal, top *tree.Tree) {
	users, groups := map[int]int{}, map[int]int{}
	if was.User == is.User && was.UID != is.UID {
		users[was.UID] = is.UID
	}
	if was.Group == is.Group && was.GID != is.GID {
		groups[was.GID] = is.GID
	}
	if len(users)+len(groups) == 0 || own.o.File != "" {
		return
	}
	paths := j.Dirs()
	paths["."] = true
	if own.o.Mode == ModeBoth {
		j.EachFile(func(path string) { paths[path] = true })
	}
	for path := range paths {
		if err := top.Renumber(path, users, groups); err != nil && !errors.Is(err, fs.ErrNotExist) {
			own.o.Log.Warn("a path keeps the previous number of its owner or group", "dir", own.o.Dir, "path", path, "error", err)
		}
	}
}
