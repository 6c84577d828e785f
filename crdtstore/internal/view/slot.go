package view

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
)

// State is what is held of a slot's entry.
type State uint8

// The states. Stores have these numbers.
const (
	Absent    State = iota // not held
	Held                   // entry in the slot's row
	Elsewhere              // entry in a segment
	Stub                   // expired: the stub is in the slot's row
	Void                   // the entry's path does not give the slot's tags: never shown
	Lost                   // shown, and the entry is damaged: see lost.go
)

// Flags beside the state in a row s.
const (
	ownFlag     = 0x80
	chunkedFlag = 0x40
	lackingFlag = 0x20
	stateBits   = 0x0f // stores before version 6 use 0x10, too
)

// Slot is one row s: a slot of a held write.
type Slot struct {
	Version record.Version
	Author  record.PublicKey
	Tags    []record.Tag
	Entry   record.ID
	State   State
	// Own marks a slot that this agent made or relayed. It keeps the entry even without the right to read it, so that
	// others can get it.
	Own bool
	// Chunked: the entry is here and its value lies in chunks. Lacking, which implies Chunked: they have never all been here, so
	// the slot is not held. A value that loses a chunk later stays held and shown, or its path would go back (G4).
	Chunked, Lacking bool

	Data []byte // the entry's or stub's bytes, when loaded or new
	At   Place  // of the entry, for elsewhere

	// What the entry says, when something of it is held.
	Known   bool
	Path    string
	Kind    record.Kind
	Mode    uint16
	Expires uint64
	Chunks  []record.ID // of the value, nil if it is not chunked

	Recognised bool // see record.Marks

	// Hidden is the agent time at which this agent stopped showing the slot, Unix milliseconds. It has a row of its own, which is read
	// only before the entry is dropped. 0: not known.
	Hidden int64

	// An accepted order covers the slot if one of these is set; no row says so. It lingers for as long as its path shows it. Otherwise it is
	// erased, and counts as void although its entry may still be here.
	Lingers, Erased bool

	Changed bool // the row must be written at the end of the turn
	Partial bool // a chunk is not here at present; no row says so, the turn finds it out
	Damaged bool // the entry could not be read in this turn; no row says so
}

// PathKey returns the tag of the whole path.
func (s *Slot) PathKey() record.Tag { return s.Tags[len(s.Tags)-1] }

// Has reports whether the entry or its stub is here, or counts as here although it is lost.
func (s *Slot) Has() bool {
	return s.State == Held || s.State == Elsewhere || s.State == Stub || s.State == Lost
}

// Holds reports whether the entry is here with all its chunks, or its stub is.
func (s *Slot) Holds() bool { return s.Has() && !s.Lacking }

// Intact is Holds for an entry that is not known to be damaged.
func (s *Slot) Intact() bool { return s.Holds() && s.State != Lost }

// Over reports whether the entry has expired at time ms. Then nobody needs its value.
func (s *Slot) Over(ms int64) bool { return s.Known && s.Expires != 0 && int64(s.Expires) <= ms }

// EndedTooSoon reports whether only a stub is left of an entry that has not expired at time ms: a clock was ahead, here
// or elsewhere. The entry is asked for again.
func (s *Slot) EndedTooSoon(ms int64) bool { return s.State == Stub && !s.Over(ms) }

// LacksEntry reports whether it is worth asking for the entry at time ms.
func (s *Slot) LacksEntry(ms int64) bool {
	return !s.Covered() && (s.State == Absent || s.State == Lost || s.EndedTooSoon(ms))
}

// Covered reports whether an accepted order covers the slot. Nothing of it is sent, taken or waited for.
func (s *Slot) Covered() bool { return s.Lingers || s.Erased }

// IsVoid reports whether no policy can make a path show the slot.
func (s *Slot) IsVoid() bool { return s.State == Void || s.Erased }

// InHistory reports whether the slot is a version of its path, as an erased one remains.
func (s *Slot) InHistory() bool { return s.State != Void || s.Erased }

// Visible reports whether a path that shows this slot has a value at time ms.
func (s *Slot) Visible(ms int64) bool {
	return s.State != Stub && s.Kind != record.KindDelete && (s.Expires == 0 || int64(s.Expires) > ms)
}

// isTombstone reports whether a delete or a stub is held. It has no value, so an agent keeps it without the right to read it: if that
// right returns, no other host may be left to say that the older versions are over.
func (s *Slot) isTombstone() bool {
	return s.State == Stub || s.State != Lost && s.Known && s.Kind == record.KindDelete
}

// Describe notes what the entry says. A stub has no value, and so no chunks.
func (s *Slot) Describe(e *record.Entry) {
	s.Known, s.Path, s.Kind, s.Mode, s.Expires = true, e.Path, e.Kind, e.Mode, e.Expires
	s.Recognised = e.Marks().Recognised
	if l, ok := e.Chunks(); ok {
		s.Chunks, s.Chunked = l.Chunks, true
	}
}

// Drop forgets the entry.
func (s *Slot) Drop() {
	s.State, s.Data, s.Known, s.Changed = Absent, nil, false, true
	s.Unchunk()
}

// Unchunk forgets that the value is in chunks.
func (s *Slot) Unchunk() { s.Chunked, s.Lacking, s.Partial, s.Chunks = false, false, false, nil }

// slotHead is the length of what stands before the tags in a row s.
const slotHead = 32 + 32 + 1 + 1

// Encode returns the row's value: author entry state depth tags-but-the-last data. The last tag is in the key.
func (s *Slot) Encode() []byte {
	rest := s.Data
	switch s.State {
	case Elsewhere:
		rest = s.At.append(make([]byte, 0, placeSize))
	case Lost:
		rest = s.encodeLost()
	}
	b := make([]byte, 0, slotHead+16*(len(s.Tags)-1)+len(rest))
	b = append(b, s.Author[:]...)
	b = append(b, s.Entry[:]...)
	state := byte(s.State) | bit(s.Own, ownFlag) | bit(s.Chunked, chunkedFlag) | bit(s.Lacking, lackingFlag)
	b = append(b, state, byte(len(s.Tags)))
	for _, t := range s.Tags[:len(s.Tags)-1] {
		b = append(b, t[:]...)
	}
	return append(b, rest...)
}

func bit(on bool, b byte) byte {
	if on {
		return b
	}
	return 0
}

// Decode reads a row s. Data shares memory with value.
func Decode(path record.Tag, v record.Version, value []byte) (*Slot, error) {
	if len(value) < slotHead {
		return nil, fmt.Errorf("%w: slot row of %d bytes", disk.ErrCorrupt, len(value))
	}
	s := &Slot{Version: v}
	copy(s.Author[:], value)
	copy(s.Entry[:], value[32:])
	flags := value[64]
	s.State, s.Own = State(flags&stateBits), flags&ownFlag != 0
	s.Chunked, s.Lacking = flags&chunkedFlag != 0, flags&lackingFlag != 0
	depth := int(value[65])
	if depth < 1 || depth > record.MaxSegments || len(value) < slotHead+16*(depth-1) || s.State > Lost {
		return nil, fmt.Errorf("%w: slot row", disk.ErrCorrupt)
	}
	s.Tags = make([]record.Tag, depth)
	rest := value[slotHead:]
	for i := range depth - 1 {
		copy(s.Tags[i][:], rest[16*i:])
	}
	s.Tags[depth-1] = path
	s.Data = rest[16*(depth-1):]
	switch s.State {
	case Elsewhere:
		s.At, s.Data = placeFrom(s.Data), nil
	case Lost:
		return s, s.decodeLost()
	}
	return s, nil
}

// Reader returns the bytes of a slot's entry, unchecked. It is called only if the slot has no Data.
type Reader func(*Slot) ([]byte, error)

// Content is what is held for a slot: its entry, or the stub of it.
type Content struct {
	*record.Entry
	Raw    []byte
	Size   int64 // of the value, also if it is in chunks or gone
	IsStub bool
}

// SameValue reports whether two entries have the same kind and bytes, also if only a stub is left.
func (c Content) SameValue(other Content) bool {
	return c.Kind == other.Kind && c.valueHash() == other.valueHash()
}

func (c Content) valueHash() [sha256.Size]byte {
	if c.IsStub { // a stub ends with that hash
		return [sha256.Size]byte(c.Raw[len(c.Raw)-sha256.Size:])
	}
	return sha256.Sum256(c.Value)
}

// Read returns the content of a slot that has one. It fails with disk.ErrCorrupt if the bytes do not have their ID.
func (s *Slot) Read(read Reader) (c Content, err error) {
	c.Raw = s.Data
	if c.Raw == nil && s.State != Lost {
		c.Raw, err = read(s)
		if err != nil {
			return c, err
		}
	}
	c.Entry, c.Size, c.IsStub = (&record.Received{Raw: c.Raw}).As(s.Entry)
	if c.Entry == nil {
		return c, fmt.Errorf("%w: the entry of slot %s does not have its ID", disk.ErrCorrupt, s.Version)
	}
	return c, nil
}

// IsRegistration reports whether the slot is known to be the value or the delete of a registration.
func (s *Slot) IsRegistration(read Reader) bool {
	if !s.Has() {
		return false
	}
	c, err := s.Read(read)
	return err == nil && c.IsRegistration()
}

// IsOrdinary reports whether the entry is here, and is not known to be that of a registration.
func (s *Slot) IsOrdinary(read Reader) bool { return s.Has() && !s.IsRegistration(read) }

// Load notes what the entry says. An entry in the row is not hashed for that: badger has checked the row.
func (s *Slot) Load(read Reader) (err error) {
	var c Content
	switch {
	case s.Known || !s.Has():
		return nil
	case s.State == Held:
		c.Entry, err = record.ParseEntry(s.Data)
		if err != nil {
			return fmt.Errorf("%w: entry of slot %s: %w", disk.ErrCorrupt, s.Version, err)
		}
	default:
		c, err = s.Read(read)
		if err != nil {
			return err
		}
	}
	s.Describe(c.Entry)
	return nil
}

// Place is where an entry lies. An entry of a store before version 4 has no segment, but a row e.
type Place struct {
	Segment  uint64
	At, Size uint32
}

const placeSize = 8 + 4 + 4

func (p Place) append(b []byte) []byte {
	if p.Segment == 0 {
		return b
	}
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, p.Segment), p.At), p.Size)
}

func placeFrom(b []byte) (p Place) {
	if len(b) == placeSize {
		p = Place{binary.BigEndian.Uint64(b), binary.BigEndian.Uint32(b[8:]), binary.BigEndian.Uint32(b[12:])}
	}
	return p
}

// Sighting returns what the slot says of an invited host, if it is such a slot.
func (s *Slot) Sighting(network record.NetworkID) (record.Sighting, bool) {
	return record.SightingOf(network, s.Author, s.Version.HLC, record.Slot{Entry: s.Entry, Tags: s.Tags})
}
