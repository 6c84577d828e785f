package plan

import (
	"io/fs"

	"syncagent/internal/filemode"
)

// Kept is what the versions of a file take over from a file that somebody else made, or gave another owner. The value and the settings
// of the mirror come first. With the zero value, each version is like a new file.
type Kept struct {
	Mode fs.FileMode `json:"mode,omitempty"` // 0: none
	// Despite is the mode that a public script gets when it loses its x bits, if Mode has kept its file private; otherwise 0.
	Despite fs.FileMode `json:"despite,omitempty"`

	// The other fields are set only with Owned.
	Owned   bool   `json:"owned,omitempty"`
	UID     uint32 `json:"uid,omitempty"`
	GID     uint32 `json:"gid,omitempty"`
	Doubted bool   `json:"doubted,omitempty"` // the owner may have made the file to get a secret
	Lost    bool   `json:"lost,omitempty"`    // the process could not give the file this owner or group
}

// Makers says who could have put a file at its path.
type Makers uint8

// The makers, from the fewest to the most.
const (
	Trusted   Makers = iota // root, the user of this process, or the owner of the directory
	SomeUsers               // a group, or those in an access control list
	AnyUser
)

// Predecessor is the regular file that a version replaces. The zero value stands for none.
type Predecessor struct {
	Attrs
	Special fs.FileMode // setuid, setgid and sticky, as chmod numbers them; content from other hosts never gets them
	Makers  Makers
	Usual   bool // owner and group are those of the process, or the mirror sets them
}

// Private reports whether the value or the mirror keeps other users from reading the file.
func (d *Desired) Private() bool {
	return filemode.Private(d.SourceMode) || filemode.Private(d.Setting)
}

// WithOwnerOf returns k with the owner and group of a file, as far as they can be trusted.
func (k Kept) WithOwnerOf(old Predecessor) Kept {
	switch {
	case k.Owned && k.UID == old.UID:
		return Kept{Mode: k.Mode, Despite: k.Despite, Owned: true, UID: old.UID, GID: old.GID, Doubted: k.Doubted}
	case old.Makers == AnyUser:
		return k
	}
	return Kept{Mode: k.Mode, Despite: k.Despite, Owned: true, UID: old.UID, GID: old.GID, Doubted: old.Makers == SomeUsers}
}

// WithModeOf returns k with the mode of a file. A file that anybody could have made can only narrow the default.
func (k Kept) WithModeOf(old Predecessor) Kept {
	k.Mode = old.Mode
	if old.Makers == AnyUser {
		k.Mode &= DefaultMode
	}
	return k
}

// Owns reports whether a version gets the kept owner and group.
func (k Kept) Owns(d Desired) bool { return k.Owned && !(k.Doubted && d.Private()) }

// LosesAccess reports whether somebody may have fewer rights to a file than if it had the kept owner and group. Root needs none.
func (k Kept) LosesAccess(now Attrs) bool {
	owner, group, others := now.Mode>>6&7, now.Mode>>3&7, now.Mode&7
	ownerLoses := now.UID != k.UID && k.UID != 0 && owner&^(group&others) != 0
	groupLoses := now.GID != k.GID && group != others
	return ownerLoses || groupLoses
}
