package tree

import (
	"io/fs"
	"os"
	"slices"
	"syscall"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Predecessor describes the regular file at a path. AboveRoot returns who could have made the root.
func (t *Tree) Predecessor(path string, aboveRoot func() plan.Makers) (plan.Predecessor, fs.FileInfo) {
	info, err := t.Lstat(path)
	if err != nil || !info.Mode().IsRegular() {
		return plan.Predecessor{}, nil
	}
	old := plan.Predecessor{Attrs: AttrsOf(info), Special: fs.FileMode(info.Sys().(*syscall.Stat_t).Mode) & 0o7000}
	old.Mode = t.permissions(path, info)
	old.Usual = t.HasOwner(old.UID, old.GID, plan.Kept{UID: uint32(os.Geteuid()), GID: uint32(os.Getegid())})
	if !t.Trusts(old.UID) {
		old.Makers = t.makers(layout.Parent(path), old.UID, aboveRoot)
	}
	return old, info
}

// Trusts reports whether a user can read all files of the mirror anyway.
func (t *Tree) Trusts(uid uint32) bool {
	return uid == 0 || int(uid) == os.Geteuid() || int(uid) == t.owner
}

// makers returns who could have made an entry that this user has in a directory.
func (t *Tree) makers(dir string, uid uint32, aboveRoot func() plan.Makers) plan.Makers {
	if layout.IsGeneration(dir) { // it may have the file from the root
		dir = "."
	}
	d, err := t.Open(dir)
	if err != nil {
		return plan.AnyUser
	}
	info, err := d.Stat()
	if err != nil {
		return plan.AnyUser
	}
	owner, found := AttrsOf(info).UID, plan.Trusted
	switch {
	case owner == uid:
	case info.Mode()&0o002 != 0:
		return plan.AnyUser
	case fsys.GroupCanWrite(d, info):
		found = plan.SomeUsers
	}
	switch { // another user may have made the directory, too
	case t.Trusts(owner):
		return found
	case dir == ".":
		return max(found, aboveRoot())
	}
	return max(found, t.makers(layout.Parent(dir), owner, aboveRoot))
}

// HasOwner reports whether an owner and a group are the kept ones. What the mirror sets is not compared.
func (t *Tree) HasOwner(uid, gid uint32, k plan.Kept) bool {
	return (t.owner >= 0 || uid == k.UID) && (t.group >= 0 || gid == k.GID)
}

// GiveOwner gives a staged file the kept owner and group, unless the mirror sets them. It sets each that the process may set, and
// reports whether that was all.
func (t *Tree) GiveOwner(f fsys.File, k plan.Kept) (given bool, err error) {
	info, err := f.Stat()
	if err != nil {
		return false, err
	}
	has := AttrsOf(info)
	if t.HasOwner(has.UID, has.GID, k) {
		return true, nil
	}
	// The result counts, not the errors: some file systems ignore the call.
	if t.group < 0 {
		_ = f.Chown(-1, int(k.GID))
	}
	if t.owner < 0 {
		_ = f.Chown(int(k.UID), -1)
	}
	info, err = f.Stat()
	if err != nil {
		return false, err
	}
	has = AttrsOf(info)
	return t.HasOwner(has.UID, has.GID, k), nil
}

// NextOwner predicts the owner and group of a file that Stage writes in a directory, after GiveOwner if k is owned.
func (t *Tree) NextOwner(dir string, k plan.Kept) (uid, gid uint32) {
	root := os.Geteuid() == 0
	uid = uint32(os.Geteuid())
	if t.owner >= 0 {
		uid = uint32(t.owner)
	} else if k.Owned && root {
		uid = k.UID
	}
	groups, _ := os.Getgroups() // none after an error
	member := slices.Contains(append(groups, os.Getegid()), int(k.GID))
	switch {
	case t.group >= 0:
		return uid, uint32(t.group)
	case k.Owned && (root || member):
		return uid, k.GID
	}
	return uid, t.InheritedGroup(dir)
}

// InheritedGroup returns the group with which a file is made in a directory.
func (t *Tree) InheritedGroup(dir string) uint32 {
	if d, err := t.Open(dir); err == nil {
		if info, err := d.Stat(); err == nil && info.Mode()&fs.ModeSetgid != 0 {
			return AttrsOf(info).GID
		}
	}
	return uint32(os.Getegid())
}
