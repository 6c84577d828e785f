package plan

import (
	"crypto/sha256"
	"io/fs"
	"time"

	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// WriteID returns the write of the source that the item belongs to; zero if unknown.
func (i *Item) WriteID() record.ID {
	if i.HasDesired {
		return i.Desired.Version.Write
	}
	return i.ChangedBy.Write
}

// GoesAlone reports whether the item is a removal that waits for no other path: its value must not stay on any disk, or an operator
// wants it gone and no delete ties it to a write.
func (i *Item) GoesAlone() bool {
	confirmedAlone := i.Confirmed && !i.HasDesired && i.ChangedBy.IsZero()
	return i.Expired || i.Revoked || confirmedAlone
}

// Desired describes the value that the source shows at a path.
type Desired struct {
	Version    record.Version
	Mode       fs.FileMode // permission bits for the file, by Kept.ModeFor; those of a new file until the disk has been looked at
	SourceMode uint16      // permission bits of the value; 0: it has none
	Setting    uint16      // the mirror's file_mode; 0: it has none
	Expires    time.Time   // zero: never
	KeepsMode  bool        // SourceMode is only a limit, as for the text of a template
	Recognised bool        // SourceMode is private only because the value has a key, so it need not keep the group out
	MadeOf     string      // the values in the text of a template
	Fault      string      // why that is not the text of the present template
}

// Unchosen reports whether neither the value nor the mirror sets a mode, so that Kept decides.
func (d *Desired) Unchosen() bool { return d.SourceMode == 0 && d.Setting == 0 }

// Attrs are the permission bits, owner and group of a file. The zero value stands for none.
type Attrs struct {
	Valid    bool
	Mode     fs.FileMode
	UID, GID uint32
}

// Adopted reports whether the mirror found the file in its directory when it began its journal.
func (b *Base) Adopted() bool { return b.Version.IsZero() && b.Left == nil }

// Written returns the version that the mirror last put at the path; zero: none.
func (b *Base) Written() record.Version {
	if b.Left != nil {
		return *b.Left
	}
	return b.Version
}

// OutlastsReload reports whether a version of a template's file has the text of the base, and lacks only its forced reload. The value
// that forced it was replaced then, which changes nothing in the file.
func (b *Base) OutlastsReload(next record.Version) bool {
	return next.Write == b.Version.Write && next.HLC < b.Version.HLC
}

// Hash is the SHA-256 of a file's content.
type Hash [sha256.Size]byte

// Base is the state of a path when the source and the directory last agreed on it.
type Base struct {
	Version record.Version // zero: see Adopted
	Hash    Hash
	Size    int64
	Mode    fs.FileMode // of the file at that moment; 0: not known, or the mirror pulls and the file is as public as its value
	Expires time.Time   // of the value; zero: never
	MadeOf  string      // as in Desired
	Held    bool        // the removal waits for a confirmation
	Forced  Attrs       // what the file system gave the file, if it did not keep the desired attributes
	Kept    Kept

	// Found is the modification time of an adopted file that was there before the mirror's first run. It is zero after a lost journal.
	Found time.Time

	// Left is the version that a rollback could not take away; zero for a removal. Hash and the attributes describe its file. Version,
	// Expires and MadeOf stay those of before the change, with a zero Version for no file. Nil: the path is as Version says.
	Left *record.Version
}

// Absence says why the source does not show the version that a file has.
type Absence uint8

// The reasons.
const (
	Gone      Absence = iota // deleted, expired or replaced
	Late                     // the source is behind, and may still show it
	Withdrawn                // this host may not read the path any more
	Never                    // nothing was ever written at the path
)

// Kind is the type of an entry on disk. Symbolic links are not followed.
type Kind uint8

// The kinds. Other is a link, device, socket or pipe.
const (
	Absent Kind = iota
	Regular
	Directory
	Other
)

// OnDisk describes the entry at a path. All fields but Kind are set for regular files only.
type OnDisk struct {
	Kind        Kind
	Size        int64
	SameAsBase  bool  // the content has the hash of the base
	AttrsOK     bool  // mode, owner and group are the desired ones, or as close as the file system allows
	Forced      Attrs // set if they are not the desired ones, but still Base.Forced
	Mode        fs.FileMode
	ModTime     time.Time
	Fingerprint Fingerprint
}

// Item is a path with everything that a decision about it needs.
type Item struct {
	Path       string // relative
	Desired    Desired
	HasDesired bool // the source shows the path
	OnDisk     OnDisk
	Base       Base
	HasBase    bool // the journal knows the path

	Ignored          bool           // it is not the mirror's, whatever the source and the disk have
	MountChanged     bool           // a file system above it came or went, so the disk does not show what happened to the file
	Absence          Absence        // of the base's version, if the source does not show it any more
	Confirmed        bool           // an operator agreed to the removal for all hosts
	Expires          bool           // the value that is gone had a time to live
	Expired          bool           // and that time is over
	Revoked          bool           // the value is gone because its author was revoked
	AlsoDeleted      bool           // it is Revoked, and an author who is still trusted has deleted it
	RecentlyModified bool           // the file has just changed or is still open, so it is not pushed yet
	Waited           time.Duration  // how long the local change has been settling
	ChangedBy        record.Version // the change of the source that marked the path; zero: unknown
	Closes           bool           // an operator agreed to narrow the mode that an earlier release gave the file
	StaysClosed      bool           // the file was made private here, so the version that replaces it gets its mode
	Looping          bool           // a command of the mirror would make the local edit again after its undo
	Former           bool           // the directory's former prefix has left the file
	NoGroupWrite     bool           // the file does not add its group's write bit to the mode of the value

	// Closed is who cannot enter the directories from the root down to the file. Only a mirror that publishes sets it.
	Closed filemode.Closed
	// Published says that the value has had the content of this file, or an earlier one. Then Closed takes no access away from it,
	// unless Closing or Bare is set.
	Published bool
	// Closing says that one of those directories has been closed since the mirror last compared the files below it.
	Closing bool
	// Bare is set if this mirror has narrowed the value for its directories, and nobody has written it since. It is the value without that.
	Bare *Desired
}

// WasThere reports whether the file is still as it was before the mirror's first run.
func (i *Item) WasThere() bool {
	return i.HasBase && i.Base.Adopted() && !i.Base.Found.IsZero() && i.OnDisk.SameAsBase
}

// Unchanged reports whether the source, the file and the base agree.
func (i *Item) Unchanged() bool {
	return i.HasDesired && i.HasBase && i.Base.Version == i.Desired.Version && i.OnDisk.Kind == Regular && i.OnDisk.SameAsBase && i.OnDisk.AttrsOK
}

// Drifted reports whether the mirror's file was changed, closed or removed locally, and no newer version is desired.
func (i *Item) Drifted() bool {
	isIntact := i.OnDisk.Kind == Regular && i.OnDisk.SameAsBase && !i.closedByHand()
	return i.HasBase && i.Base.Version == i.Desired.Version && !isIntact
}

// Edited reports whether the path has something that the mirror did not put there.
func (i *Item) Edited() bool { return i.OnDisk.Kind != Absent && !(i.HasBase && i.OnDisk.SameAsBase) }

// localChange reports whether the file changed on this host since its base.
func (i *Item) localChange(preserve bool) bool {
	if !i.HasBase {
		return i.OnDisk.Kind == Regular
	}
	if i.OnDisk.Kind != Regular || !i.OnDisk.SameAsBase {
		return true
	}
	return i.HasDesired && i.Base.Version == i.Desired.Version && i.ModeChanged(preserve)
}

// RemoteChange reports whether the source changed since the base.
func (i *Item) RemoteChange() bool {
	if !i.HasDesired {
		return i.HasBase
	}
	return !i.HasBase || i.Base.Version != i.Desired.Version
}

// LocalWins reports whether the file was edited later than the source.
func (i *Item) LocalWins() bool {
	return i.OnDisk.EditTime().After(time.UnixMilli(i.Desired.Version.HLC.Milli()))
}

// Fingerprint identifies a state of a file: while it stays equal, the content has not changed. It is comparable.
type Fingerprint struct {
	Hash                Hash
	Inode               uint64
	Size                int64
	ChangeTime, ModTime int64 // Unix nanoseconds
}

// Conclusive reports whether a later change is sure to give another fingerprint.
func (p Fingerprint) Conclusive(now time.Time) bool {
	return now.UnixNano()-p.ChangeTime > int64(time.Second)
}

// SameFileAs reports whether a saved file is the one that is at its path now, or does not exist any more.
func (i *Item) SameFileAs(now *Item) bool {
	return i.OnDisk.Kind == Absent || i.OnDisk.Kind == now.OnDisk.Kind && i.OnDisk.Fingerprint.Inode == now.OnDisk.Fingerprint.Inode &&
		i.OnDisk.Fingerprint.ModTime == now.OnDisk.Fingerprint.ModTime // a copy on another disk may have the same number
}
