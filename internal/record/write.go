package record

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"syncagent/internal/record/wire"
)

// Limits of a write, protocol constants.
const (
	MaxSlots      = 1024     // slots of a write, and of all writes of a block together
	MaxWriteBytes = 16 << 20 // bytes of all entries of a write together
)

// Slot is one place in a write: an entry and where it belongs. The tags stand for the prefixes of the entry's path, so
// that every agent can judge the slot without knowing the name.
type Slot struct {
	Entry ID
	Tags  []Tag // 1..MaxSegments; the last is the path key
}

// PathKey says which path the slot belongs to.
func (s *Slot) PathKey() Tag { return s.Tags[len(s.Tags)-1] }

// Matches reports whether an entry with this path belongs into the slot.
func (s *Slot) Matches(network NetworkID, path string) bool {
	return slices.Equal(network.Tags(path), s.Tags)
}

// Write is the atomic unit: everything that one author said at one moment.
type Write struct {
	Author PublicKey
	HLC    HLC
	Slots  []Slot // 1..MaxSlots, path keys distinct
	Sig    []byte // the author's own signature; nil when the bundle's origin is the author and signs for it
}

// Size is the length of what Append adds.
func (w *Write) Size() int {
	n := 1 + len("SAW1") + 8 + uvarintLen(len(w.Slots))
	for i := range w.Slots {
		n += 32 + 1 + 16*len(w.Slots[i].Tags)
	}
	if w.Sig != nil {
		n += 32 + len(w.Sig)
	}
	return n
}

func uvarintLen(n int) int { return (bits.Len(uint(n)|1) + 6) / 7 }

func (w *Write) appendCore(b []byte, withAuthor bool) []byte {
	var author []byte
	if withAuthor {
		author = w.Author[:]
	}
	b = wire.AppendWrite(b, author, uint64(w.HLC), len(w.Slots))
	for i := range w.Slots {
		b = wire.AppendSlot(b, w.Slots[i].Entry, w.Slots[i].Tags)
	}
	return b
}

// ID names the write by its content. It does not depend on who relays it.
func (w *Write) ID() ID { return sha256.Sum256(w.appendCore(make([]byte, 0, w.Size()+32), true)) }

// Sign makes the author's own signature, for a write that another agent relays.
func (w *Write) Sign(priv ed25519.PrivateKey, network NetworkID) {
	w.Sig = Sign(priv, wire.WriteContext, network, w.ID())
}

// Verify checks the author's own signature.
func (w *Write) Verify(network NetworkID) bool {
	s := w.signature()
	return s.valid(network)
}

func (w *Write) signature() signature { return signature{w.Author, wire.WriteContext, w.ID(), w.Sig} }

// Append adds the canonical bytes of the write as they stand in a bundle.
func (w *Write) Append(b []byte) []byte {
	if w.Sig == nil {
		return w.appendCore(append(b, 0), false)
	}
	return append(w.appendCore(append(b, 1), true), w.Sig...)
}

// ParseWrite reads one write strictly, as it stands in a bundle of origin. It does not check signatures.
func ParseWrite(b []byte, origin PublicKey) (*Write, error) {
	d := newReader(b)
	w := parseWrite(&d, origin)
	return w, d.End()
}

func parseWrite(d *wire.Reader, origin PublicKey) *Write {
	w := &Write{Author: origin}
	form := d.U8()
	if form > 1 {
		d.Fail("unknown write form %d", form)
	}
	d.Magic("SAW1")
	if form == 1 {
		w.Author = PublicKey(d.Array())
	}
	w.HLC = HLC(d.U64())
	n := d.Uvarint(MaxSlots)
	if n == 0 {
		d.Fail("write without slots")
	}
	seen := make(map[Tag]struct{}) // without a size it lies on the stack while it is small
	w.Slots = make([]Slot, 0, min(n, 64))
	for i := uint64(0); i < n && d.Err == nil; i++ {
		s := Slot{Entry: ID(d.Array())}
		depth := int(d.U8())
		if depth < 1 || depth > MaxSegments {
			d.Fail("depth %d", depth)
		}
		raw := d.Bytes(16 * depth)
		if d.Err != nil {
			break
		}
		s.Tags = make([]Tag, depth)
		for j := range s.Tags {
			copy(s.Tags[j][:], raw[16*j:])
		}
		if _, twice := seen[s.PathKey()]; twice {
			d.Fail("path key named twice")
		}
		seen[s.PathKey()] = struct{}{}
		w.Slots = append(w.Slots, s)
	}
	if form == 1 {
		w.Sig = bytes.Clone(d.Bytes(ed25519.SignatureSize))
	}
	return w
}

// Version names one slot and orders all slots of a path: the highest wins.
type Version struct {
	HLC   HLC
	Write ID
	Index uint16 // place of the slot in its write
}

// VersionSize is the length of a version's bytes.
const VersionSize = 8 + 32 + 2

// Compare returns -1, 0 or 1: by HLC, then write ID, then index. It is a total order that depends on nothing but the two
// values, so all agents agree on it.
func (v Version) Compare(u Version) int {
	if c := cmp.Compare(v.HLC, u.HLC); c != 0 {
		return c
	}
	if c := bytes.Compare(v.Write[:], u.Write[:]); c != 0 {
		return c
	}
	return cmp.Compare(v.Index, u.Index)
}

// AnyIndex is the index of a version that stands for every slot of its write.
const AnyIndex = 0xffff

// Matches reports whether v is u, or stands for it by AnyIndex.
func (v Version) Matches(u Version) bool {
	if v.Index == AnyIndex {
		v.Index = u.Index
	}
	return v == u
}

// IsZero reports whether v is no version at all.
func (v Version) IsZero() bool { return v == Version{} }

// Append adds the 42 bytes of the version, which sort as versions do.
func (v Version) Append(b []byte) []byte {
	b = be.AppendUint64(b, uint64(v.HLC))
	b = append(b, v.Write[:]...)
	return be.AppendUint16(b, v.Index)
}

// VersionFrom reads the 42 bytes that Append wrote.
func VersionFrom(b []byte) (v Version, err error) {
	d := newReader(b)
	v.HLC = HLC(d.U64())
	v.Write = ID(d.Array())
	v.Index = d.U16()
	return v, d.End()
}

// WriteString returns the version of a whole write as shown to users: HLC and write ID.
func (v Version) WriteString() string { return v.HLC.String() + "-" + v.Write.String() }

// String returns the version as shown to users: HLC, write ID and index, in hexadecimal; it sorts as versions do.
func (v Version) String() string { // without fmt: lists call it for every entry
	b := hex.AppendEncode(make([]byte, 0, 96), be.AppendUint64(make([]byte, 0, 8), uint64(v.HLC)))
	b = hex.AppendEncode(append(b, '-'), v.Write[:])
	b = append(b, '-')
	for digit := uint16(0x100); digit > max(v.Index, 1); digit >>= 4 { // three digits at least
		b = append(b, '0')
	}
	return string(strconv.AppendUint(b, uint64(v.Index), 16))
}

// ParseVersion reads what String or WriteString wrote. Whole tells that the index was left out.
func ParseVersion(s string) (v Version, whole bool, err error) {
	bad := func() error {
		return fmt.Errorf("version %q: want HLC-WRITE or HLC-WRITE-INDEX as shown by get, ls or put", s)
	}
	parts := strings.Split(s, "-")
	if len(parts) != 2 && len(parts) != 3 {
		return v, false, bad()
	}
	v.HLC, err = ParseHLC(parts[0])
	if err != nil {
		return v, false, bad()
	}
	b, err := hex.DecodeString(parts[1])
	if err != nil || len(b) != len(v.Write) || hex.EncodeToString(b) != parts[1] {
		return v, false, bad()
	}
	copy(v.Write[:], b)
	if len(parts) == 2 {
		return v, true, nil
	}
	i, err := strconv.ParseUint(parts[2], 16, 16)
	if err != nil || len(parts[2]) != 3 || i >= MaxSlots || fmt.Sprintf("%03x", i) != parts[2] {
		return v, false, bad()
	}
	v.Index = uint16(i)
	return v, false, nil
}
