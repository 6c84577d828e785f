package filemode

import (
	"cmp"
	"errors"
	"io/fs"
)

// This file has the one rule for writes: a new path takes the side of its source, public or private, and an existing path keeps its
// side. Only a named mode or Write.MakePrivate changes it. The store, signing clients and all commands call Decide.

// State says whether a path has a value, as far as the writer can tell.
type State uint8

// The states.
const (
	Absent   State = iota // the path is new, deleted or expired
	Present               // it has a value
	Unknown               // it has a version whose mode is hidden, missing or erased
	Unsynced              // the writer's host is new, and has not received the versions of other hosts yet
)

// Before is a path before a write. The zero value is a new path.
type Before struct {
	State State
	Mode  uint16 // of its last value, even if that is deleted; 0: none, or not known
	Ended bool   // the path is Absent, and its deleted or expired value is still on record

	Recognised bool // see Decision

	// Keyless says that the last value is known to have no private key. Finding that out costs a read, so it is set only for a public
	// path whose new value has a key.
	Keyless bool
}

// Known reports whether the writer can tell the side of the path.
func (b Before) Known() bool { return b.State == Absent || b.State == Present }

func (b Before) exists() bool { return b.State == Present || b.Ended || b.Mode != 0 }

// Public reports whether the path exists, and other users may read it.
func (b Before) Public() bool { return b.exists() && !Private(b.Mode) }

// Origin says where the mode of a write comes from.
type Origin uint8

// The origins.
const (
	Found   Origin = iota // it is the mode that a file happens to have, or there is none
	Unclear               // like Found, but the file may be private by accident: through the umask of a checkout, or mktemp -d
	Secret                // the format of the input marks the value as a secret
	Stored                // it is the mode of a value that is copied, restored or imported from an export
	Named                 // the user has named it for this write
)

// Write is everything about a put that bears on the mode. The zero value is a put from a pipe.
type Write struct {
	Origin     Origin
	Mode       uint16 // the mode of the source. With 0 the path keeps its own, unless the origin is Named
	Closed     Closed // who cannot read the source, whatever Mode says. It decides the side, and narrows no private path
	Executable bool   // whoever may read the value may run it
	Drops      uint16 // the bits that the path loses, since git says that the file lacks them
	Key        bool   // the value has a private key, see HasKey
	Recognised bool   // the source is a value with the mark Decision.Recognised

	Narrow      bool // Mode does not count if it would let more users read or write; for restores
	MakePrivate bool // the user agrees that a public path becomes private
}

// OfFile returns the write of a file. The modes that every new file has ask for nothing: see Of.
func OfFile(file fs.FileMode) Write {
	if file.Perm() == 0o775 {
		return Write{Executable: true}
	}
	return Write{Mode: Of(file, 0)}
}

// Private reports whether other users cannot read the source.
func (w Write) Private() bool { return Private(w.Mode) || w.Closed.Private() }

// Keep returns the write for a source whose modes mean nothing, apart from the x bit. That is `--mode keep`.
// A Secret stays one, unless its path is public.
func (w Write) Keep(before Before) Write {
	if w.Origin == Secret && !before.Public() {
		return w
	}
	return Write{Executable: w.runs(), Drops: w.Drops, Key: w.Key, MakePrivate: w.MakePrivate}
}

func (w Write) runs() bool { return w.Executable || w.Mode&0o100 != 0 }

// Refusal is the reason why a write needs a flag.
type Refusal uint8

// The refusals.
const (
	Accepted    Refusal = iota
	ModeUnknown         // the side of the path is not known
	SideUnclear         // the path is new, and the side of its source is Unclear
	WouldClose          // the path is public, and its source is private
	GainsKey            // the path is public, and its value gains a private key
)

// The refusals that a store can meet, as errors.
var (
	ErrUnknown    = errors.New("the write names no mode, and this host cannot know whether the version before it is private")
	ErrWouldClose = errors.New("the path is public, and the source of its new value is private")
	ErrGainsKey   = errors.New("the path is public, and its new value has a private key")
	errUnclear    = errors.New("the path is new, and its file may be private only by accident")
)

// Err returns the refusal as an error, and nil for Accepted.
func (r Refusal) Err() error {
	return [...]error{ModeUnknown: ErrUnknown, SideUnclear: errUnclear, WouldClose: ErrWouldClose, GainsKey: ErrGainsKey}[r]
}

// Decision is the outcome of a write.
type Decision struct {
	Mode    uint16 // of the path afterwards; 0: none. With a refusal, it is the mode that MakePrivate would give
	Sets    bool   // the write must carry Mode; otherwise it keeps what the path has by then
	Refusal Refusal

	// Recognised says that the path is private only because a key was recognised in it. Nobody has chosen to keep the group out, so a
	// mirror may let that read the file. The mark stays until somebody names a mode or narrows the path.
	Recognised bool
}

// Decide returns the mode that a write gives its path.
func Decide(w Write, before Before) Decision {
	closes := Private(w.Mode) && before.Public()
	if w.Narrow && Widens(before.Mode, w.Mode) && !closes {
		w.Origin, w.Mode = Found, 0
	}
	if w.Origin == Named {
		admitsGroup := w.Narrow && Private(before.Mode) && !before.Recognised // the mark would let in a group that is kept out
		return Decision{Mode: w.Mode, Sets: true, Recognised: w.Recognised && !admitsGroup}
	}
	mode, refusal := w.side(before)
	recognised := w.recognised(before, mode)
	if w.MakePrivate && Private(mode) {
		refusal = Accepted
	}
	if w.runs() && mode&0o111 == 0 {
		mode = cmp.Or(mode, Default)
		mode |= (mode & 0o444) >> 2
	}
	mode = cmp.Or(mode&^w.Drops, mode) // no bits at all would stand for the default
	return Decision{Mode: mode, Sets: mode != before.Mode, Refusal: refusal, Recognised: recognised}
}

// recognised returns Decision.Recognised for the result of side.
func (w Write) recognised(before Before, mode uint16) bool {
	switch {
	case !before.Known() || mode&^0o100 != keyMode:
		return false
	case Private(before.Mode):
		return before.Recognised
	}
	return w.Recognised || (w.Key && !w.Private())
}

// side returns the mode of the path apart from its x bits, and the refusal that applies without MakePrivate.
func (w Write) side(before Before) (uint16, Refusal) {
	switch {
	case !before.Known():
		return w.atNewPath(), ModeUnknown
	case Private(before.Mode):
		return w.atPrivatePath(before.Mode), Accepted
	case !before.exists() && w.Origin == Unclear && !w.Key:
		return w.atNewPath(), SideUnclear
	case !before.exists():
		return w.atNewPath(), Accepted
	case w.Private():
		return w.Closed.Limit(cmp.Or(w.Mode, before.Mode)), WouldClose
	case w.Key && before.Keyless:
		return keyMode, GainsKey
	}
	return cmp.Or(w.Mode, before.Mode), Accepted
}

// keyMode is the mode of a private key from a public source.
const keyMode = 0o600

// atNewPath returns the mode of the source. A key is private, unless somebody has stored it with a public mode.
func (w Write) atNewPath() uint16 {
	chosen := w.Origin == Stored && w.Mode != 0
	switch {
	case w.Private():
		return w.Closed.Limit(w.Mode)
	case w.Key && !chosen:
		return keyMode
	case w.Origin == Unclear:
		return OwnerOnly.Limit(w.Mode)
	}
	return w.Mode
}

// atPrivatePath returns a mode by which nobody gains access. A stricter source narrows the path.
func (w Write) atPrivatePath(old uint16) uint16 {
	if !Private(w.Mode) {
		return old
	}
	granted := 0o700 | old | (old&0o044)>>2 // the owner has all rights, and a reader may run the file
	return cmp.Or(w.Mode&granted, old)
}

// Widens reports whether a change of mode may let more users read or write a file. A path without a mode grants nothing for sure,
// because each mirror has its own default.
func Widens(from, to uint16) bool { return cmp.Or(to, Default)&^from&0o066 != 0 }
