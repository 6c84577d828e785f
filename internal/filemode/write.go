package filemode

import (
	"cmp"
	"errors"
	"io/fs"
)

// This file is the writer's end of one rule: access never widens on the way from the source to the disk, and narrows only where
// somebody has asked for that. Where both cannot hold, the write is refused. The store, signing clients and imports all call Decide.

// State says whether a path has a value, as far as the writer can tell.
type State uint8

// The states.
const (
	Absent   State = iota // the path is new, deleted or expired
	Present               // it has a value
	Unknown               // it has a version whose mode is hidden, missing or erased
	Unsynced              // the writer's host is new, and has not received the versions of other hosts yet
)

// Before is a path before a write.
type Before struct {
	State State
	Mode  uint16 // of its last value, even if that is deleted; 0: none, or Unknown
}

// Write is everything about a put that bears on the mode. The zero value is a put that names no mode.
type Write struct {
	Named  bool   // the user has named Mode
	Mode   uint16 // 0: none
	Narrow bool   // the path keeps its mode if Mode would let more users read or write; for restores
	Key    bool   // the value has a private key, see HasKey

	// Offered is the public mode of a file, such as 0755, from a mirror that sees no value at the path. Nobody has named it.
	Offered uint16

	// The rest is for imports.
	Listed     uint16      // the mode that an export records for the value
	Fallback   uint16      // the mode of a secret, or of a value from a private file, whose path has none
	File       fs.FileMode // the mode of the file, which a umask may have chosen
	Umask      fs.FileMode // of the importing user
	FromGit    bool        // File comes from git, which records only whether a file is executable
	Closed     Closed      // by the subdirectories of the source
	PrivateTop bool        // other users cannot enter the top directory, which is also true of every mktemp -d
	MayClose   bool        // the user agrees that a public value becomes private
}

// Refusal is the reason why a write must name a mode.
type Refusal uint8

// The refusals.
const (
	Accepted    Refusal = iota
	ModeUnknown         // the version before may be private, or a key may replace a public one
	TopPrivate          // a new value would be public, and only the top directory protects its file
	WouldClose          // a public value would become private
)

// ErrUnknown is the refusal ModeUnknown as an error.
var ErrUnknown = errors.New("the write names no mode, and this host cannot know whether the version before it is private")

// Decision is the outcome of a write.
type Decision struct {
	Mode    uint16 // of the path afterwards; 0: none
	Sets    bool   // the write must carry Mode; otherwise it keeps what the path has by then
	Refusal Refusal
}

// Decide returns the mode that a write gives its path.
func Decide(w Write, before Before) Decision {
	if w.Named || w.Narrow {
		return w.named(before)
	}
	old := before.Mode
	own := w.own(old)
	mode := cmp.Or(own, old)
	switch {
	case Private(old): // a directory does not take away what the path grants to its group
		mode &^= uint16(w.Closed) &^ old
	case w.Closed.Private():
		mode = w.Closed.Limit(mode)
	}
	d := Decision{Mode: mode, Sets: own != 0 || mode != old}
	newKey := w.Key && before.State != Present && old == 0
	switch {
	case Private(mode) && before.State == Present && !Private(old) && !w.MayClose:
		d.Refusal = WouldClose
	case Private(mode), w.Listed != 0:
	case before.State == Unknown, newKey && before.State == Unsynced:
		d.Refusal = ModeUnknown
	case newKey:
		d = Decision{Mode: 0o600 | mode&0o100, Sets: true}
	case w.PrivateTop && before.State != Present:
		d.Refusal = TopPrivate
	}
	return d
}

// named is Decide for a write that names its mode, or restores a version.
func (w Write) named(before Before) Decision {
	if w.Named && (!w.Narrow || !Widens(before.Mode, w.Mode)) {
		return Decision{Mode: w.Mode, Sets: true}
	}
	if before.State == Unknown {
		return Decision{Refusal: ModeUnknown}
	}
	return Decision{Mode: before.Mode}
}

// Widens reports whether a change of mode may let more users read or write a file. A path without a mode grants nothing for sure,
// because each mirror has its own default.
func Widens(from, to uint16) bool { return cmp.Or(to, Default)&^from&0o066 != 0 }

// own returns the mode that the source has for a path with the mode old, or 0. Nobody has chosen the modes of most files, so those
// do not count where they would let more users at a value.
func (w Write) own(old uint16) uint16 {
	mode := Of(w.File, 0)
	switch {
	case w.Listed != 0:
		return w.Listed
	case w.Offered != 0 && Private(old):
		return withExecutable(old, w.Offered&0o100 != 0)
	case w.Offered != 0:
		return w.Offered
	case w.Fallback != 0 && old == 0:
		return w.Fallback
	case w.FromGit && old != 0:
		return withExecutable(old, w.File&0o100 != 0)
	case w.File == 0o775:
		return Of(w.File, old)
	case mode == uint16(0o666&^w.Umask) && old != 0 && mode&^old != 0: // a strict umask counts, unless the path is stricter
		return 0
	}
	return mode
}

// withExecutable returns a mode that lets its readers run the file, or nobody.
func withExecutable(mode uint16, executable bool) uint16 {
	if mode == 0o775 { // the umask of git, as earlier releases stored it
		mode = 0o755
	}
	switch {
	case !executable:
		return mode &^ 0o111
	case mode&0o111 == 0:
		return mode | mode&0o444>>2
	}
	return mode
}
