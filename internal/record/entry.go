package record

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"syncagent/internal/record/wire"
)

// Limits of an entry, protocol constants.
const (
	MaxInlineValue = wire.MaxInlineValue                    // bytes of a value that travels inside its entry
	ChunkSize      = wire.ChunkSize                         // bytes of every chunk of a larger value but the last
	MaxValue       = (MaxInlineValue - 10) / 32 * ChunkSize // bytes of the largest value whose chunk list fits
	MaxMode        = 0o777
)

// EntryMagic begins every entry and stub.
const EntryMagic = "SAE1"

// ID is a SHA-256 hash that names an entry, a write or a chunk by its content.
type ID [32]byte

// String returns 64 hexadecimal digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Kind says what an entry does to its path.
type Kind uint8

// The kinds of entries.
const (
	KindPut     Kind = wire.KindPut     // the value is inline
	KindDelete  Kind = wire.KindDelete  // the path is gone; no value
	KindChunked Kind = wire.KindChunked // a put whose value is a chunk list
)

// Entry is the content of one path at one version.
type Entry struct {
	Salt    [16]byte // random, so that the ID of a guessable value cannot be guessed
	Kind    Kind
	Mode    uint16 // permission bits of a mirrored file, at most 0777
	Expires uint64 // Unix milliseconds, 0 for never
	Path    string
	Value   []byte // for KindChunked the chunk list

	tags []Tag // see Tags
}

// Tags returns the tags of the path. They are computed once, so the path must not change afterwards.
func (e *Entry) Tags(network NetworkID) []Tag {
	if e.tags == nil {
		e.tags = network.Tags(e.Path)
	}
	return e.tags
}

// Expired reports whether the entry is over at time t in Unix milliseconds.
func (e *Entry) Expired(ms int64) bool { return e.Expires != 0 && ms >= 0 && e.Expires <= uint64(ms) }

// maxMilli is the end of the year 9999 in Unix milliseconds, the last time that RFC 3339 can write.
const maxMilli = 253402300799999

// ExpiresAt returns the expiry as a time, zero for never. Times past the year 9999 give its end.
func (e *Entry) ExpiresAt() time.Time {
	if e.Expires == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(min(e.Expires, maxMilli))).UTC()
}

// Size is the length of the value in bytes, also when it is chunked.
func (e *Entry) Size() int64 {
	if l, ok := e.Chunks(); ok {
		return int64(l.Size)
	}
	return int64(len(e.Value))
}

// Chunks returns the chunk list of a chunked value. A stub has none.
func (e *Entry) Chunks() (ChunkList, bool) {
	if e.Kind != KindChunked {
		return ChunkList{}, false
	}
	l, err := ParseChunkList(e.Value)
	return l, err == nil
}

func (e *Entry) wire() *wire.Entry {
	return &wire.Entry{Salt: e.Salt, Kind: uint8(e.Kind), Mode: e.Mode, Expires: e.Expires, Path: e.Path, Value: e.Value}
}

// Encode returns the canonical bytes of the entry.
func (e *Entry) Encode() []byte { return e.wire().Encode() }

// ID names the entry by its content.
func (e *Entry) ID() ID { return e.wire().ID() }

// Stub returns the entry's bytes with the hash of the value in place of the value. It has the same ID and is what
// remains of an entry that expired.
func (e *Entry) Stub() []byte { return e.wire().AppendStub(nil) }

// ParseEntry reads an entry strictly. The value shares memory with b.
func ParseEntry(b []byte) (*Entry, error) {
	d := newReader(b)
	e, n := parseEntryHead(&d)
	e.Value = d.Bytes(n)
	if err := d.End(); err != nil {
		return nil, err
	}
	if err := e.check(n); err != nil {
		return nil, err
	}
	return e, nil
}

// ParseStub reads a stub strictly: the entry without its value, the length of the value, and the ID.
func ParseStub(b []byte) (e *Entry, size int, id ID, err error) {
	d := newReader(b)
	e, size = parseEntryHead(&d)
	sum := d.Array()
	if d.Err == nil && size == 0 && sum != sha256.Sum256(nil) {
		d.Fail("not the hash of an empty value")
	}
	if err := d.End(); err != nil {
		return nil, 0, ID{}, err
	}
	if e.Kind != KindChunked { // the chunk list is gone, nobody can check it
		if err := e.check(size); err != nil {
			return nil, 0, ID{}, err
		}
	}
	return e, size, wire.StubID(b), nil
}

func parseEntryHead(d *wire.Reader) (*Entry, int) {
	e := new(Entry)
	d.Magic(EntryMagic)
	copy(e.Salt[:], d.Bytes(16))
	e.Kind = Kind(d.U8())
	if d.Err == nil && (e.Kind < KindPut || e.Kind > KindChunked) {
		d.Fail("unknown kind %d", e.Kind)
	}
	if f := d.U8(); f != 0 {
		d.Fail("unknown flags %#x", f)
	}
	e.Mode = d.U16()
	if e.Mode > MaxMode {
		d.Fail("mode %#o is over 0777", e.Mode)
	}
	e.Expires = d.U64()
	e.Path = string(d.Blob(MaxPath))
	if d.Err == nil {
		if err := CheckPath(e.Path); err != nil {
			d.Fail("%v", err)
		}
	}
	return e, int(d.Uvarint(MaxInlineValue))
}

// check holds what depends on the kind.
func (e *Entry) check(size int) error {
	switch e.Kind {
	case KindDelete:
		if size != 0 || e.Mode != 0 || e.Expires != 0 {
			return formatError("a delete has no value, mode or expiry")
		}
	case KindChunked:
		if _, err := ParseChunkList(e.Value); err != nil {
			return err
		}
	}
	return nil
}

// ChunkList is the value of a KindChunked entry: the size of the real value and the IDs of its chunks in order.
type ChunkList struct {
	Size   uint64
	Chunks []ID
}

// ChunkID names a chunk by its content.
func ChunkID(chunk []byte) ID { return wire.ChunkID(chunk) }

// Encode returns the canonical bytes: size(u64) n(uvarint) id*n.
func (l ChunkList) Encode() []byte { return wire.ChunkList(l.Size, l.Chunks) }

// ParseChunkList reads a chunk list strictly. The number of chunks must fit the size.
func ParseChunkList(b []byte) (l ChunkList, err error) {
	d := newReader(b)
	l.Size = d.U64()
	n := d.Uvarint(MaxInlineValue / 32)
	// The largest n chunks can hold is far from overflow, unlike a size rounded up to chunks.
	if d.Err == nil && (l.Size <= MaxInlineValue || l.Size > n*ChunkSize || l.Size <= (n-1)*ChunkSize) {
		d.Fail("%d chunks for %d bytes", n, l.Size)
	}
	for i := uint64(0); i < n && d.Err == nil; i++ {
		l.Chunks = append(l.Chunks, ID(d.Array()))
	}
	return l, d.End()
}
