package plan

import (
	"cmp"
	"io/fs"

	"syncagent/internal/filemode"
)

// DefaultMode is that of a new file whose mode nobody chose.
const DefaultMode = filemode.Default

// ModeFor decides the mode of the file of a version. Has is the mode of the file that is there, or 0 if there is none.
// Access never widens on the way from the value to the file, and it narrows only where somebody has asked for that.
func (k Kept) ModeFor(d Desired, has fs.FileMode) fs.FileMode {
	stored, setting := fs.FileMode(d.SourceMode), fs.FileMode(d.Setting)
	switch {
	case d.KeepsMode && k.sheltersText(d, has):
		return k.Mode
	case d.KeepsMode:
		return cmp.Or(has, k.Mode, DefaultMode) & stored
	case stored == 0:
		return cmp.Or(setting, k.Mode, DefaultMode)
	case d.Recognised:
		return k.modeOfKey(d)
	case setting != 0:
		return Within(stored, setting)
	case k.Outweighs(d) && has != stored: // a chmod to the stored mode opens the file for good
		return Within(stored, k.Mode)
	}
	return stored
}

// modeOfKey is ModeFor for a recognised key. Only a private file_mode, or a private file whose group is trusted, lets the group in: ssh
// refuses a key that anybody but its owner may read.
func (k Kept) modeOfKey(d Desired) fs.FileMode {
	mode, setting := fs.FileMode(d.SourceMode), fs.FileMode(d.Setting)
	var chosen fs.FileMode
	switch {
	case filemode.Private(setting):
		chosen = setting
	case filemode.Private(k.Mode) && k.Owns(d):
		chosen = k.Mode
	}
	if chosen&groupReads != 0 {
		mode |= (mode & 0o500) >> 3
	}
	return Within(mode, cmp.Or(setting, fs.ModePerm))
}

// Within returns a mode without the bits that a limit lacks. A program stays executable for those who may read it.
func Within(mode, limit fs.FileMode) fs.FileMode { return mode & (limit | (limit&0o444)>>2) }

// YieldsToFile reports whether the stored mode is a public one that must not open a private file. Imports and mirrors store modes such
// as 0755 unasked. They never store one such as 0644 for a new path, so somebody has named that.
func (d *Desired) YieldsToFile() bool {
	stored := fs.FileMode(d.SourceMode)
	return d.Setting == 0 && !d.KeepsMode && stored&othersRead != 0 && filemode.Of(stored, 0) == d.SourceMode
}

// Outweighs reports whether the kept mode is private, and the stored mode must not open the file.
func (k Kept) Outweighs(d Desired) bool {
	wasScript := k.Despite != 0 && k.Despite == fs.FileMode(d.SourceMode) && d.Setting == 0
	return filemode.Private(k.Mode) && (d.YieldsToFile() || wasScript)
}

// For returns k as it is recorded with the file of a version. A chmod -x or a commit stores 0644 too, but nobody has named that mode.
func (k Kept) For(d Desired) Kept {
	plain := fs.FileMode(d.SourceMode) &^ 0o111
	outweighs := k.Outweighs(d)
	k.Despite = 0
	if outweighs && filemode.Of(plain, 0) == 0 {
		k.Despite = plain
	}
	return k
}

// sheltersText reports whether the file of a template keeps a private mode that somebody has given it, such as root:app 0640. The group
// may then read private values, so the file's owner and group have to be trusted. A chmod to a public mode counts only for a public text.
func (k Kept) sheltersText(d Desired, has fs.FileMode) bool {
	exposes := has&othersRead != 0 && d.Private()
	return filemode.Private(k.Mode) && k.Owns(d) && (has == 0 || has == k.Mode || exposes)
}

// ChosenPrivate reports whether a file has a private mode that the mirror did not give it.
func (i *Item) ChosenPrivate(has fs.FileMode) bool {
	return filemode.Private(has) && has != i.Base.Mode
}

// ModeAsFound is ModeFor before the mirror has decided what it keeps of the file that is there.
func (i *Item) ModeAsFound(has fs.FileMode) fs.FileMode {
	sameText := i.HasBase && i.Base.Version == i.Desired.Version // a private file is narrowed with its next text
	if i.Desired.KeepsMode && (i.ChosenPrivate(has) || (sameText && filemode.Private(has))) {
		return has
	}
	return i.Base.Kept.ModeFor(i.Desired, has)
}
