package filemode

import (
	"cmp"
	"io/fs"
)

// Default is the mode of a file whose value has none.
const Default = 0o644

// Closed has the permission bits of the classes, group and others, that cannot enter some directory on the way to a file.
// The zero value lets everybody through. The store has no modes for directories, so their protection has to go into the value's mode.
type Closed uint16

// OwnerOnly shuts out the group and all others.
const OwnerOnly Closed = 0o077

// Enter returns who is shut out of a directory with the mode dir, if c is who cannot reach its parent.
func (c Closed) Enter(dir fs.FileMode) Closed {
	if dir&0o010 == 0 {
		c |= 0o070
	}
	if dir&0o001 == 0 {
		c |= 0o007
	}
	return c
}

// Private reports whether other users are shut out.
func (c Closed) Private() bool { return c&0o007 != 0 }

// Limit returns the access that a value with this mode really has behind the directories. The mode 0 stands for Default,
// and stays 0 if nobody is shut out.
func (c Closed) Limit(mode uint16) uint16 {
	if c == 0 {
		return mode
	}
	const ownerReads = 0o400 // whoever stores the file has read it, and the result must not be 0
	return cmp.Or(cmp.Or(mode, Default)&^uint16(c), ownerReads)
}
