// Package wire writes what a client of the API signs itself: entries, writes, and the hashes and names they consist of. Its
// Reader reads the fields of every binary format: blocks and entries, messages between agents, join tokens. The types and
// their parsers are in package record, which also needs libp2p's peer IDs. A client need not link those.
//
// Everything here is pure and frozen, as in record.
package wire

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/mr-tron/base58"
)

// Limits of an entry, as in record.
const (
	MaxInlineValue = 256 << 10 // bytes of a value that travels inside its entry
	ChunkSize      = 256 << 10 // bytes of every chunk of a larger value but the last
)

// The kinds of entries.
const (
	KindPut     = 1
	KindDelete  = 2
	KindChunked = 3
)

var be = binary.BigEndian

// OnStack is the capacity of buffers that are only hashed. It is a constant so that they need no allocation, unless a path is long.
const OnStack = 256

// PeerPrefix begins the libp2p peer ID of every Ed25519 key: identity multihash, its length, and as protobuf the type of
// the key and its length. What follows is the key.
const PeerPrefix = "\x00\x24\x08\x01\x12\x20"

// KeyString returns the text form of the key's peer ID, "12D3KooW...".
func KeyString(key [32]byte) string {
	return base58.Encode(append([]byte(PeerPrefix), key[:]...))
}

// Base32 is the alphabet of IDs for people.
var Base32 = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// NetworkString returns the text form of a network ID, 52 lower-case base32 characters.
func NetworkString(network [32]byte) string { return Base32.EncodeToString(network[:]) }

// ParseNetwork reads what NetworkString wrote.
func ParseNetwork(s string) (network [32]byte, err error) {
	b, err := Base32.DecodeString(s)
	if err != nil || len(b) != len(network) || Base32.EncodeToString(b) != s {
		return network, fmt.Errorf("network ID %q: want 52 characters a-z2-7", s)
	}
	return [32]byte(b), nil
}

// Tag returns the tag of one prefix: the path up to and with some segment.
func Tag(network [32]byte, prefix string) [16]byte { return tagOf(tagged(network, prefix)) }

// tagged returns what the tag of a path is a hash of. Its prefixes have the same beginning.
func tagged(network [32]byte, path string) []byte {
	b := append(make([]byte, 0, OnStack), "syncagent path v1\n"...)
	return append(append(b, network[:]...), path...)
}

func tagOf(tagged []byte) [16]byte {
	sum := sha256.Sum256(tagged)
	return [16]byte(sum[:16])
}

// Tags returns the tag of every prefix of path, shortest first.
func Tags[T ~[16]byte](network [32]byte, path string) []T {
	tags, whole := make([]T, 0, strings.Count(path, "/")), tagged(network, path)
	for i := 1; i <= len(path); i++ {
		if i == len(path) || path[i] == '/' {
			tags = append(tags, tagOf(whole[:len(whole)-len(path)+i]))
		}
	}
	return tags
}

// Entry has the fields of record.Entry.
type Entry struct {
	Salt    [16]byte
	Kind    uint8
	Mode    uint16
	Expires uint64
	Path    string
	Value   []byte
}

// AppendHead adds all but the value, of which it names the length.
func (e *Entry) AppendHead(b []byte, valueLen int) []byte {
	b = append(b, "SAE1"...)
	b = append(b, e.Salt[:]...)
	b = append(b, e.Kind, 0)
	b = be.AppendUint16(b, e.Mode)
	b = be.AppendUint64(b, e.Expires)
	b = binary.AppendUvarint(b, uint64(len(e.Path)))
	b = append(b, e.Path...)
	return binary.AppendUvarint(b, uint64(valueLen))
}

// Encode returns the canonical bytes of the entry.
func (e *Entry) Encode() []byte {
	return append(e.AppendHead(make([]byte, 0, 40+len(e.Path)+len(e.Value)), len(e.Value)), e.Value...)
}

// AppendStub adds the entry's bytes with the hash of the value in place of the value.
func (e *Entry) AppendStub(b []byte) []byte {
	sum := sha256.Sum256(e.Value)
	return append(e.AppendHead(b, len(e.Value)), sum[:]...)
}

// ID names the entry by its content.
func (e *Entry) ID() [32]byte {
	return sha256.Sum256(e.AppendStub(append(make([]byte, 0, OnStack), entryContext...)))
}

const entryContext = "syncagent entry v1\n"

// StubID returns the ID of the entry that has this stub.
func StubID(stub []byte) [32]byte { return sha256.Sum256(append([]byte(entryContext), stub...)) }

// ChunkID names a chunk by its content.
func ChunkID(chunk []byte) [32]byte {
	h := sha256.New()
	h.Write([]byte("syncagent chunk v1\n"))
	h.Write(chunk)
	return [32]byte(h.Sum(nil))
}

// ChunkList returns the value of a KindChunked entry: size(u64) n(uvarint) id*n.
func ChunkList[ID ~[32]byte](size uint64, chunks []ID) []byte {
	b := be.AppendUint64(nil, size)
	b = binary.AppendUvarint(b, uint64(len(chunks)))
	for _, c := range chunks {
		b = append(b, c[:]...)
	}
	return b
}

// chunkBuffers keeps a small value, and the end of a large one, from allocating a whole chunk.
var chunkBuffers = sync.Pool{New: func() any { return new([ChunkSize]byte) }}

// ReadChunk reads the next chunk of a value: ChunkSize bytes, fewer only at its end, none after it. An error of r is
// never taken for the end, so a value that breaks off is not a shorter one.
func ReadChunk(r io.Reader) ([]byte, error) {
	chunk := chunkBuffers.Get().(*[ChunkSize]byte) //nolint:forcetypeassert // it has nothing else
	n := 0
	for n < len(chunk) {
		k, err := r.Read(chunk[n:])
		n += k
		if err == io.EOF { //nolint:errorlint // io.ErrUnexpectedEOF, which io.ReadFull gives for both, is another
			break
		}
		if err != nil {
			return nil, err
		}
	}
	if n == ChunkSize {
		return chunk[:], nil
	}
	defer chunkBuffers.Put(chunk)
	return bytes.Clone(chunk[:n]), nil
}

// AppendWrite adds the beginning of a write. Author is empty where another record names it.
func AppendWrite(b, author []byte, hlc uint64, slots int) []byte {
	b = append(b, "SAW1"...)
	b = append(b, author...)
	b = be.AppendUint64(b, hlc)
	return binary.AppendUvarint(b, uint64(slots))
}

// AppendSlot adds the next slot of a write.
func AppendSlot[T ~[16]byte](b []byte, entry [32]byte, tags []T) []byte {
	b = append(b, entry[:]...)
	b = append(b, byte(len(tags)))
	for _, t := range tags {
		b = append(b, t[:]...)
	}
	return b
}

// WriteContext is what the author of a write signs its ID with.
const WriteContext = "syncagent write v1\n"

// SignedWrite returns a write of these entries that key signs, in the form in which agents relay it.
func SignedWrite(key ed25519.PrivateKey, network [32]byte, hlc uint64, entries []*Entry) []byte {
	b := AppendWrite([]byte{1}, key.Public().(ed25519.PublicKey), hlc, len(entries))
	for _, e := range entries {
		b = AppendSlot(b, e.ID(), Tags[[16]byte](network, e.Path))
	}
	return append(b, Sign(key, WriteContext, network, sha256.Sum256(b[1:]))...)
}

// Sign returns an Ed25519 signature over context, then network, then hash: the one form that there is.
func Sign(key ed25519.PrivateKey, context string, network, hash [32]byte) []byte {
	return ed25519.Sign(key, SignedBytes(context, network, hash))
}

// SignedBytes returns what Sign signs. The context says what it is, the network keeps it from being replayed elsewhere.
func SignedBytes(context string, network, hash [32]byte) []byte {
	b := make([]byte, 0, len(context)+64)
	b = append(b, context...)
	b = append(b, network[:]...)
	return append(b, hash[:]...)
}
