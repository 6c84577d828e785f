package plan

import (
	"cmp"
	"io/fs"
	"time"

	"syncagent/internal/filemode"
)

// stricter reports whether a mode lets fewer others read, write or run a file than another one, and nobody more.
func stricter(mode, than fs.FileMode) bool { return than&^mode&0o077 != 0 && mode&^than&0o077 == 0 }

// Chmodded reports whether only the mode of a file has changed since it was last equal to the source.
func (i *Item) Chmodded() bool {
	return i.HasBase && i.OnDisk.SameAsBase && i.Base.Mode != 0 && i.OnDisk.Mode != i.Base.Mode
}

// closedByHand reports whether a chmod has made the file private, or narrowed a private one, so that a reader has lost it.
func (i *Item) closedByHand() bool {
	written := cmp.Or(i.Base.Mode, i.Desired.Mode) // another file_mode is no chmod
	lost := written & i.Desired.Mode &^ i.OnDisk.Mode & (groupReads | othersRead)
	return lost != 0 && i.OnDisk.Mode&othersRead == 0 && stricter(i.OnDisk.Mode, written) && !i.OnDisk.AttrsOK
}

// LosesChmod reports whether the file was made private since it was last equal to the source, and the desired version would open it.
func (i *Item) LosesChmod() bool {
	wasPublic := i.HasBase && !i.Base.Adopted() && i.Base.Mode&othersRead != 0
	isPrivate := i.OnDisk.Kind == Regular && i.OnDisk.Mode&othersRead == 0 && !i.OnDisk.Forced.Valid
	return wasPublic && isPrivate && i.HasDesired && !i.Desired.Private()
}

// othersRead is the permission bit that a private file lacks.
const othersRead = 0o004

// storedPrivate reports whether the value keeps other users from reading its files, whatever the settings of their mirrors.
func (i *Item) storedPrivate() bool { return filemode.Private(i.Desired.SourceMode) }

// IsPublic reports whether there is a file, and neither its mode nor that of its value keeps other users from reading it.
func (i *Item) IsPublic() bool {
	return i.OnDisk.Kind == Regular && i.OnDisk.Mode&othersRead != 0 && !i.storedPrivate()
}

// groupReads is the permission bit that lets the group read a file.
const groupReads = 0o040

// groupBits are those of the file's group. With an access control list, stat shows its mask there.
const groupBits = 0o070

// GetsMorePrivate reports whether the desired mode is private, and takes something from the group or others. Allowed is what the present file
// lets them do. Its group may have got that from setfacl, which changes no mode, so the mode that the mirror gave the file comes first.
func (i *Item) GetsMorePrivate(allowed fs.FileMode, publishes bool) bool {
	switch {
	case i.Base.Mode == 0:
	case publishes, i.Desired.KeepsMode: // the base, or the desired mode, may come from the file
		allowed &= i.Base.Mode | ^fs.FileMode(groupBits)
	default:
		allowed = allowed&^groupBits | i.Base.Mode&groupBits
	}
	return i.Desired.Mode&othersRead == 0 && allowed&^i.Desired.Mode&0o077 != 0
}

// HasWideMask reports whether only the mask of its access control list keeps a file from the stricter mode that a mirror which pulls wants.
func (i *Item) HasWideMask() bool {
	return !i.OnDisk.Forced.Valid && i.OnDisk.Mode&^i.Desired.Mode&groupBits != 0 && i.GetsMorePrivate(i.Desired.Mode, false)
}

// wouldBeExposed reports whether other hosts would let everybody read a private file. A file that has only got its mode from this
// mirror's settings is no reason for a write.
func (i *Item) wouldBeExposed() bool {
	changed := !i.HasDesired || !i.OnDisk.SameAsBase || i.Chmodded()
	return changed && i.OnDisk.Mode&othersRead == 0 && !i.storedPrivate()
}

// groupWrites is the permission bit for which cron, sshd and others ignore a file.
const groupWrites = 0o020

// Modes returns the mode that the value gets with the file, and the one that it would get if its directories were open. 0 stands for none.
// With preserve, any mode that a user chose is published. Otherwise only a private or stricter mode is: a key must not become readable
// on other hosts. Usual is the mode that says nothing about a new path.
func (i *Item) Modes(preserve bool, usual fs.FileMode) (stored, bare uint16) {
	open := *i
	if i.Bare != nil {
		open.Desired = *i.Bare
	}
	onlyDirectories := i.followsDirectories() && i.HasDesired && i.OnDisk.SameAsBase && !i.Chmodded()
	if !onlyDirectories {
		bare = open.modeOfFile(preserve, usual)
	}
	closed := i.Shelter()
	if filemode.Private(bare) && !open.storedPrivate() { // the value is being closed anyway
		closed = i.Closed
	}
	bare = cmp.Or(bare, open.Desired.SourceMode)
	return closed.Limit(bare), bare
}

// followsDirectories reports whether a change of the directories alone may change the value.
func (i *Item) followsDirectories() bool { return i.Closing || i.Bare != nil }

// Shelter returns the classes of users that the directories of the file keep out of its value. Other hosts may rely on the access that a
// published value has, so a directory that was closed all along takes none of it away.
func (i *Item) Shelter() filemode.Closed {
	if !i.Published || i.followsDirectories() {
		return i.Closed
	}
	return i.Closed &^ filemode.Closed(classesThatRead(i.lastStored()))
}

// lastStored returns the mode of a published value. A host that may only write the path has to go by its journal.
func (i *Item) lastStored() fs.FileMode {
	if !i.HasDesired {
		return cmp.Or(i.Base.Kept.Mode, i.Base.Mode, DefaultMode)
	}
	return cmp.Or(fs.FileMode(i.Desired.SourceMode), DefaultMode)
}

// MustClose reports whether a directory has been closed, and the value has yet to follow.
func (i *Item) MustClose() bool { return i.Closing && i.lastStored()&fs.FileMode(i.Closed) != 0 }

// classesThatRead returns all permission bits of the classes that may read a file.
func classesThatRead(mode fs.FileMode) fs.FileMode { return ((mode & 0o444) >> 2) * 0o7 }

// IsExposed reports whether other users can read a file on other hosts, although its directories keep them out on this one.
func (i *Item) IsExposed() bool {
	editedHere := !IsTimeOf(i.Base.Version, i.OnDisk.ModTime)
	return i.Closed.Private() && !i.Shelter().Private() && i.IsPublic() && editedHere
}

// modeOfFile returns the mode that the file itself asks for, or 0 if the path is to keep its own.
func (i *Item) modeOfFile(preserve bool, usual fs.FileMode) uint16 {
	old, stored := i.Desired.Mode, fs.FileMode(i.Desired.SourceMode)
	if !i.HasDesired {
		old = usual
	} else if i.Desired.Unchosen() && !i.OnDisk.SameAsBase {
		old = DefaultMode // other hosts do not have the mode that this one keeps, and the edit may be a secret
	}
	// A file that was rewritten has a later time than the version, and its mode may come from the umask.
	chosen := i.Chmodded() && !i.OnDisk.EditTime().After(time.UnixMilli(i.Base.Version.HLC.Milli()))
	mode := i.offered(i.OnDisk.Mode)
	switch {
	case i.OnDisk.Forced.Valid:
		return 0
	case i.wouldBeExposed():
		return uint16(cmp.Or(mode, 0o400)) // a value cannot have the mode 0000
	case mode == old:
		return 0
	case preserve && chosen, !preserve && stricter(mode, old):
		return uint16(mode)
	case !preserve:
		return 0
	}
	mode = i.offered(fs.FileMode(filemode.Of(i.OnDisk.Mode, i.Desired.SourceMode)))
	if i.storedPrivate() { // only a chmod opens it
		mode = Within(mode, stored|0o700)
	}
	return uint16(mode)
}

// offered returns a mode of the file as other hosts would get it.
func (i *Item) offered(mode fs.FileMode) fs.FileMode {
	if i.NoGroupWrite && i.Desired.SourceMode&groupWrites == 0 {
		return mode &^ (groupWrites | 0o002)
	}
	return mode
}

// ModeChanged reports whether the path would get another mode from a file whose content it has. A file that is as the mirror last saw it,
// and so are its directories, changes no value, whatever the settings.
func (i *Item) ModeChanged(preserve bool) bool {
	isNew := preserve && !i.HasBase
	if !isNew && !i.Chmodded() && !i.followsDirectories() {
		return false
	}
	stored, _ := i.Modes(preserve, 0)
	return stored != i.Desired.SourceMode
}
