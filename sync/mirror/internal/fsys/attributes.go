package fsys

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Access control lists, capabilities and labels are extended attributes. An administrator sets them on a file by hand, and means
// every later version of it, too.

const (
	aclAttribute        = "system.posix_acl_access"
	defaultACLAttribute = "system.posix_acl_default"
)

// KeepAttributes gives a staged file the extended attributes of the one that it replaces. It returns the names of those that it
// cannot give. Only files of the operating system have any.
//
// An access control list gets the mode. Its mask, which limits all named users and groups, gains what the file's group gains. With narrow
// it also loses what that group does not get, as by chmod.
func KeepAttributes(from, to File, mode fs.FileMode, narrow bool) (lost []string) {
	old, ok := from.(*os.File)
	staged, too := to.(*os.File)
	if !ok || !too {
		return nil
	}
	for _, name := range attributeNames(old) {
		if name == "security.ima" || name == "security.evm" { // they sign the old content
			continue
		}
		value, err := getAttribute(old, name)
		if err != nil {
			continue // it is gone meanwhile, or not for us to see
		}
		if name == aclAttribute {
			setMask(value, mode, narrow)
			setMode(value, mode)
		}
		if now, err := getAttribute(staged, name); err == nil && slices.Equal(now, value) {
			continue
		}
		if strings.HasPrefix(name, nfs4Attributes) {
			err = keepNFS4List(old, staged, name, value)
		} else {
			err = unix.Fsetxattr(int(staged.Fd()), name, value, 0)
		}
		if err != nil {
			lost = append(lost, name)
		}
	}
	return lost
}

// nfs4Attributes begins the names of the access control lists of NFS version 4. Every file there has one, and it includes the mode.
const nfs4Attributes = "system.nfs4_"

// keepNFS4List sets such a list without changing the mode of the staged file. It leaves the list out if the old mode lets others do
// more: they could open the file before its mode is back.
func keepNFS4List(old, staged *os.File, name string, list []byte) error {
	was, err := old.Stat()
	wanted, failed := staged.Stat()
	if err != nil || failed != nil {
		return errors.Join(err, failed)
	}
	if was.Mode()&^wanted.Mode()&0o077 != 0 {
		return nil
	}
	err = unix.Fsetxattr(int(staged.Fd()), name, list, 0)
	if err != nil || was.Mode().Perm() == wanted.Mode().Perm() { // on some servers, any chmod drops the list
		return err
	}
	return staged.Chmod(wanted.Mode())
}

func getAttribute(f *os.File, name string) ([]byte, error) {
	return attribute(func(b []byte) (int, error) { return unix.Fgetxattr(int(f.Fd()), name, b) })
}

// attribute calls get with enough room for its answer, which the kernel limits to 64 KiB.
func attribute(get func([]byte) (int, error)) ([]byte, error) {
	b := make([]byte, 1<<10)
	n, err := get(b)
	if errors.Is(err, unix.ERANGE) {
		b = make([]byte, 64<<10)
		n, err = get(b)
	}
	if err != nil {
		return nil, err
	}
	return b[:n], nil
}

// The kernel's form of an access control list: a version in 4 bytes, then 8 bytes for each entry, a tag, permissions and a number.
const (
	aclUser  = 0x01 // the owner
	aclGroup = 0x04 // the group of the file
	aclMask  = 0x10
	aclOther = 0x20
)

// eachOfMode calls fn for the entries that are the permission bits of the file, with the shift of their bits there.
func eachOfMode(acl []byte, fn func(permissions []byte, shift uint)) {
	shifts := map[uint16]uint{aclUser: 6, aclGroup: 3, aclOther: 0}
	for at := 4; at+8 <= len(acl); at += 8 {
		if shift, ok := shifts[binary.LittleEndian.Uint16(acl[at:])]; ok {
			fn(acl[at+2:at+4], shift)
		}
	}
}

func setMode(acl []byte, mode fs.FileMode) {
	eachOfMode(acl, func(permissions []byte, shift uint) {
		binary.LittleEndian.PutUint16(permissions, uint16(mode>>shift&7))
	})
}

// setMask prepares the mask of a list for another mode; see KeepAttributes.
func setMask(acl []byte, mode fs.FileMode, narrow bool) {
	var had uint16 // the entry of the group comes before the mask
	gets := uint16(mode >> 3 & 7)
	for at := 4; at+8 <= len(acl); at += 8 {
		permissions := binary.LittleEndian.Uint16(acl[at+2:])
		switch binary.LittleEndian.Uint16(acl[at:]) {
		case aclGroup:
			had = permissions
		case aclMask:
			if narrow {
				permissions &= gets
			}
			binary.LittleEndian.PutUint16(acl[at+2:], permissions|(gets&^had))
		}
	}
}

// ModeFromACL returns the permission bits of a file from its access control list; ok is false if it has none. Stat is no help here: in
// place of the group's bits it shows the list's mask.
func ModeFromACL(f File) (mode fs.FileMode, ok bool) {
	open, isFile := f.(*os.File)
	if !isFile {
		return 0, false
	}
	acl, err := getAttribute(open, aclAttribute)
	eachOfMode(acl, func(permissions []byte, shift uint) {
		mode |= fs.FileMode(binary.LittleEndian.Uint16(permissions)) << shift
	})
	return mode, err == nil
}

// setModeByACL sets the permission bits of a directory as a list, which the kernel stores as the mode alone. The setgid bit
// stays. Where a service may not set that bit, as with RestrictSUIDSGID of systemd, chmod is refused though the bit is there.
func setModeByACL(dir *os.File, mode fs.FileMode) error {
	acl := binary.LittleEndian.AppendUint32(nil, 2)
	for _, tag := range []uint16{aclUser, aclGroup, aclOther} {
		acl = binary.LittleEndian.AppendUint16(acl, tag)
		acl = binary.LittleEndian.AppendUint16(acl, 0)
		acl = binary.LittleEndian.AppendUint32(acl, ^uint32(0))
	}
	setMode(acl, mode)
	return unix.Fsetxattr(int(dir.Fd()), aclAttribute, acl, 0)
}

// Inheritance is what a directory passes on to new entries. It is comparable.
type Inheritance struct {
	group      int // -1: the directory has no setgid bit
	acl, label string
}

// InheritanceOf returns what a directory passes on, as far as that can be read.
func InheritanceOf(d Dir) Inheritance {
	passed := Inheritance{group: -1}
	if info, err := d.Stat(); err == nil && info.Mode()&fs.ModeSetgid != 0 {
		passed.group = int(info.Sys().(*syscall.Stat_t).Gid)
	}
	f, err := d.Open(".", os.O_RDONLY, 0)
	if err != nil {
		return passed
	}
	defer f.Close() //nolint:errcheck // read only
	if local, ok := f.(*os.File); ok {
		acl, _ := getAttribute(local, defaultACLAttribute) // none after an error
		label, _ := getAttribute(local, "security.selinux")
		passed.acl, passed.label = string(acl), string(label)
	}
	return passed
}

// DirModeOf returns the mode to give a directory that takes the place of this one. It includes the sticky bit: without that, everyone
// who may write to the directory could replace the mirror's files there.
func DirModeOf(info fs.FileInfo) fs.FileMode { return info.Mode() & (fs.ModePerm | fs.ModeSticky) }

// CopyDirAttrs copies the mode and the extended attributes of one directory to another, and sets its owner and group. An owner or
// group of -1 is copied as well.
func CopyDirAttrs(from, to Dir, owner, group int) error {
	was, err := from.Stat()
	is, failed := to.Stat()
	if err != nil || failed != nil {
		return errors.Join(err, failed)
	}
	// Only differences are set: the process may have no right to set what the directory has inherited.
	differing := func(configured int, was, is uint32) int {
		if configured < 0 {
			configured = int(was)
		}
		if configured == int(is) {
			return -1
		}
		return configured
	}
	a, b := was.Sys().(*syscall.Stat_t), is.Sys().(*syscall.Stat_t)
	owner, group = differing(owner, a.Uid, b.Uid), differing(group, a.Gid, b.Gid)
	mode := DirModeOf(was) | 0o700
	if owner >= 0 || group >= 0 || mode != DirModeOf(is) {
		if err := to.SetAttrs(owner, group, mode); err != nil {
			return fmt.Errorf("keep the owner and mode of the directory: %w", err)
		}
	}
	if was.Mode()&fs.ModeSetgid != 0 && InheritanceOf(to).group < 0 {
		return fmt.Errorf("keep the setgid bit of the directory: the mirror's user must be in the group %d", a.Gid)
	}
	return copyDirAttributes(from, to, mode)
}

func copyDirAttributes(from, to Dir, mode fs.FileMode) error {
	old, err := from.Open(".", os.O_RDONLY, 0)
	if err != nil {
		return nil //nolint:nilerr // it has none that we can see
	}
	defer old.Close() //nolint:errcheck // read only
	made, err := to.Open(".", os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer made.Close() //nolint:errcheck // read only
	if listed, ok := ModeFromACL(old); ok {
		mode = listed | 0o700
	} else if local, ok := made.(*os.File); ok {
		_ = unix.Fremovexattr(int(local.Fd()), aclAttribute) // it may have inherited one, which would let more users in
	}
	if lost := KeepAttributes(old, made, mode, false); slices.Contains(lost, aclAttribute) {
		return errors.New("the ACL of the directory cannot be kept")
	}
	return nil
}
