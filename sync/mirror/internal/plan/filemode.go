package plan

import (
	"io/fs"
	"time"
)

// ModeOf returns the permission bits that a path with the mode old gets from a file; 0 means that the path keeps its mode. Modes that
// nobody chose never widen a path: a umask gives new files 0644, 0664 and 0775, and disks without modes show 0666 or 0777.
func ModeOf(file fs.FileMode, old uint16) uint16 {
	mode := uint16(file.Perm())
	if mode&^old == 0 {
		return mode
	}
	switch mode {
	case 0o644, 0o664, 0o666, 0o777:
		return 0
	case 0o775: // only its x bits were chosen
		if old == 0o755 || old != 0 && old&0o044 != 0o044 {
			return 0
		}
		return 0o755
	}
	return mode
}

// stricter reports whether a mode lets fewer others read, write or run a file than another one, and nobody more.
func stricter(mode, than fs.FileMode) bool { return than&^mode&0o077 != 0 && mode&^than&0o077 == 0 }

// chmodded reports whether only the mode of a file has changed since it was last equal to the source.
func (i *Item) chmodded() bool {
	return i.HasBase && i.OnDisk.SameAsBase && i.Base.Mode != 0 && i.OnDisk.Mode != i.Base.Mode
}

// NewMode returns the mode to publish with the file. 0 means that the path keeps its mode, or gets the usual mode if it is new. With
// preserve, any mode that a user chose is published. Otherwise only a stricter mode is: a key must not become readable on other hosts.
func (i *Item) NewMode(preserve bool, usual fs.FileMode) uint16 {
	old := i.Desired.Mode
	if !i.HasDesired {
		old = usual
	}
	// A file that was rewritten has a later time than the version, and its mode may come from the umask.
	chosen := i.chmodded() && !i.OnDisk.ModTime.After(time.UnixMilli(i.Base.Version.HLC.Milli()))
	switch {
	case i.OnDisk.Mode == old, i.OnDisk.Forced.Valid:
		return 0
	case preserve && chosen, !preserve && stricter(i.OnDisk.Mode, old):
		return uint16(i.OnDisk.Mode)
	case preserve:
		return ModeOf(i.OnDisk.Mode, i.Desired.SourceMode)
	}
	return 0
}

// ModeChanged reports whether the path would get another mode from a file whose content it has.
func (i *Item) ModeChanged(preserve bool) bool {
	return (preserve || i.chmodded()) && i.NewMode(preserve, 0) != 0
}
