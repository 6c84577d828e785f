package plan

import (
	"io/fs"
	"time"

	"syncagent/internal/filemode"
)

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
	} else if i.Desired.Unchosen && !i.OnDisk.SameAsBase {
		old = DefaultMode // other hosts do not have the mode that this one keeps, and the edit may be a secret
	}
	// A file that was rewritten has a later time than the version, and its mode may come from the umask.
	chosen := i.chmodded() && !i.OnDisk.EditTime().After(time.UnixMilli(i.Base.Version.HLC.Milli()))
	switch {
	case i.OnDisk.Mode == old, i.OnDisk.Forced.Valid:
		return 0
	case preserve && chosen, !preserve && stricter(i.OnDisk.Mode, old):
		return uint16(i.OnDisk.Mode)
	case preserve:
		return filemode.Of(i.OnDisk.Mode, i.Desired.SourceMode)
	}
	return 0
}

// ModeChanged reports whether the path would get another mode from a file whose content it has.
func (i *Item) ModeChanged(preserve bool) bool {
	return (preserve || i.chmodded()) && i.NewMode(preserve, 0) != 0
}
