package mirror

import (
	"io/fs"
	"time"
)

// ModeOf returns the permission bits that a path with the mode old, or 0 if it has none, gets from a file. 0 means that the
// path keeps its mode: a new file has its mode from the umask, which nobody chose, and a key that is written anew must not
// become readable for others by that.
func ModeOf(file fs.FileMode, old uint16) uint16 {
	mode := uint16(file.Perm())
	switch mode {
	case 0o644, 0o664, 0o666:
		if old == 0 || mode&^old != 0 {
			return 0
		}
	}
	return mode
}

// stricter reports whether a mode lets fewer others read, write or run a file than another one, and nobody more.
func stricter(mode, than fs.FileMode) bool { return than&^mode&0o077 != 0 && mode&^than&0o077 == 0 }

// chmodded reports whether somebody changed only the mode of a file since it was last equal to the source.
func (i *item) chmodded() bool {
	return i.based && i.have.same && i.base.mode != 0 && i.have.mode != i.base.mode
}

// newMode returns the mode that the path gets from the file; 0: it keeps what it has, and usual if it has none. With preserve any
// mode counts that somebody chose. Else only a narrower one does: a key must not become readable on other hosts.
func (i *item) newMode(preserve bool, usual fs.FileMode) uint16 {
	old := i.want.mode
	if !i.wanted {
		old = usual
	}
	// A file that was written anew has a later time than the version, and its mode may be that of the umask.
	chosen := i.chmodded() && !i.have.wrote.After(time.UnixMilli(i.base.version.HLC.Milli()))
	switch {
	case i.have.mode == old:
		return 0
	case preserve && chosen, !preserve && stricter(i.have.mode, old):
		return uint16(i.have.mode)
	case preserve:
		return ModeOf(i.have.mode, i.want.given)
	}
	return 0
}

// modeChanged reports whether the path would get another mode from a file whose content it has.
func (i *item) modeChanged(preserve bool) bool {
	return (preserve || i.chmodded()) && i.newMode(preserve, 0) != 0
}
