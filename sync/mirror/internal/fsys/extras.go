package fsys

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Extras is what a directory has beyond its owner, its group and the mode of DirModeOf.
type Extras struct {
	Special    fs.FileMode       `json:"special,omitempty"`    // the setuid and setgid bits
	Attributes map[string][]byte `json:"attributes,omitempty"` // the extended attributes, which include the access control lists
}

// Equal reports whether two directories have the same extras.
func (e Extras) Equal(other Extras) bool {
	return e.Special == other.Special && maps.EqualFunc(e.Attributes, other.Attributes, bytes.Equal)
}

// ExtrasOf returns the extras of a directory, as far as they can be read.
func ExtrasOf(d Dir) (e Extras) {
	if info, err := d.Stat(); err == nil {
		e.Special = info.Mode() & (fs.ModeSetuid | fs.ModeSetgid)
	}
	local, ok := d.(osDir)
	if !ok {
		return e
	}
	e.Attributes = map[string][]byte{}
	_ = local.self(func(f *os.File) error {
		for _, name := range attributeNames(f) {
			if value, err := getAttribute(f, name); err == nil {
				e.Attributes[name] = value
			}
		}
		return nil
	})
	return e
}

// attributeNames lists the extended attributes of a file. There are none if the file system has none.
func attributeNames(f *os.File) []string {
	names, _ := attribute(func(b []byte) (int, error) { return unix.Flistxattr(int(f.Fd()), b) })
	return strings.FieldsFunc(string(names), func(r rune) bool { return r == 0 })
}

// SetExtras gives a new directory the extras of an earlier one, in place of those that it has inherited. Mode is its mode by DirModeOf.
// It sets what the process may set. Only a lost access control list is an error: without it, the group would have the rights of its mask.
func SetExtras(d Dir, mode fs.FileMode, want Extras) error {
	local, ok := d.(osDir)
	if !ok || ExtrasOf(d).Equal(want) {
		return nil
	}
	return local.self(func(f *os.File) error {
		for _, list := range []string{aclAttribute, defaultACLAttribute} {
			_ = unix.Fremovexattr(int(f.Fd()), list) // there may be none
		}
		for name, value := range want.Attributes {
			err := unix.Fsetxattr(int(f.Fd()), name, value, 0)
			if err != nil && name == aclAttribute {
				return fmt.Errorf("set the ACL of the directory: %w", err)
			}
		}
		_ = f.Chmod(mode | want.Special) // RestrictSUIDSGID of systemd refuses these bits
		return nil
	})
}
