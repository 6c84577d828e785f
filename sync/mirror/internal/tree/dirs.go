package tree

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// DirSettings is all that an operator can set on a directory.
type DirSettings struct {
	Mode   fs.FileMode `json:"mode"` // by fsys.DirModeOf
	UID    uint32      `json:"uid"`
	GID    uint32      `json:"gid"`
	Extras fsys.Extras `json:"extras"`
}

// Equal reports whether two directories have the same settings.
func (s DirSettings) Equal(other DirSettings) bool {
	return s.Mode == other.Mode && s.UID == other.UID && s.GID == other.GID && s.Extras.Equal(other.Extras)
}

// SettingsOf returns the settings of a directory.
func (t *Tree) SettingsOf(dir string) (DirSettings, error) {
	d, err := t.Open(dir)
	if err != nil {
		return DirSettings{}, err
	}
	info, err := d.Stat()
	if err != nil {
		return DirSettings{}, err
	}
	owner := AttrsOf(info)
	return DirSettings{Mode: fsys.DirModeOf(info), UID: owner.UID, GID: owner.GID, Extras: fsys.ExtrasOf(d)}, nil
}

// SetSettings gives a new directory the settings of an earlier one. If the process may not set the owner or group, it lets no group in.
func (t *Tree) SetSettings(dir string, s DirSettings) error {
	has, err := t.SettingsOf(dir)
	if err != nil || has.Equal(s) {
		return err
	}
	d, err := t.Open(dir)
	if err != nil {
		return err
	}
	t.unsynced[dir] = true
	if d.SetAttrs(int(s.UID), int(s.GID), s.Mode) != nil && d.SetAttrs(-1, int(s.GID), s.Mode) != nil {
		asOthers := s.Mode&^0o070 | (s.Mode&0o007)<<3
		return d.SetAttrs(-1, -1, asOthers)
	}
	return fsys.SetExtras(d, s.Mode, s.Extras)
}

// Digest names the settings of a directory. It is empty for a bare one: that is as MakeDir makes it where nothing is inherited.
func (t *Tree) Digest(s DirSettings) string {
	// Access control lists of all kinds are the attributes of the class "system". Security labels say nothing about an operator.
	lists := maps.Clone(s.Extras.Attributes)
	maps.DeleteFunc(lists, func(name string, _ []byte) bool { return !strings.HasPrefix(name, "system.") })
	usualOwner := slices.Contains([]int{t.owner, os.Geteuid()}, int(s.UID)) && slices.Contains([]int{t.group, os.Getegid()}, int(s.GID))
	if s.Mode == DirMode && s.Extras.Special == 0 && len(lists) == 0 && usualOwner {
		return ""
	}
	s.Extras.Attributes = lists
	text, _ := json.Marshal(s) // it has only numbers and bytes
	return fmt.Sprintf("%.12x", sha256.Sum256(text))
}

// IsChanged reports whether somebody has changed the mode, owner or lists of a directory of the mirror. Born is its Digest when it was
// made. That is empty if it is not known, too, and then a directory is unchanged if it is bare or has what a new one would inherit.
func (t *Tree) IsChanged(dir, born string) bool {
	has, err := t.SettingsOf(dir)
	if err != nil {
		return true
	}
	return t.Digest(has) != born && (born != "" || !t.isLikeNew(dir))
}

// isLikeNew compares a directory with a new one beside it. What that inherits depends on the parent, the file system and the security
// modules, so only a sample can tell.
func (t *Tree) isLikeNew(dir string) bool {
	sample := layout.TempBeside(dir)
	defer t.RemoveDir(sample) //nolint:errcheck // the sweep will find it
	if t.MakeDir(sample) != nil {
		return false
	}
	has, err := t.SettingsOf(dir)
	gets, failed := t.SettingsOf(sample)
	return err == nil && failed == nil && has.Equal(gets)
}
