package record

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"syncagent/internal/record/wire"
)

// Limits of a block, protocol constants.
const (
	MaxBlock = 512 << 10 // bytes
	MaxLinks = 1024
)

// elementKey is the key of the one element that every delta holds.
const elementKey = "/b"

// Digest is the SHA-256 of a block's bytes, the changing part of its CID.
type Digest [32]byte

// DigestOf returns the digest of a block's bytes.
func DigestOf(block []byte) Digest { return sha256.Sum256(block) }

// cidPrefix is CIDv1, dag-pb, sha2-256, 32 bytes: what stands before the digest in every CID of ours.
var cidPrefix = []byte{1, 0x70, 0x12, 0x20}

// CID returns the binary CID.
func (d Digest) CID() []byte { return append(slices.Clone(cidPrefix), d[:]...) }

// String returns the CID in its usual text form, "bafybei...".
func (d Digest) String() string { return "b" + wire.Base32.EncodeToString(d.CID()) }

// DigestFromCID reads a binary CID of the one form that blocks have.
func DigestFromCID(c []byte) (d Digest, err error) {
	if len(c) != len(cidPrefix)+len(d) || !bytes.HasPrefix(c, cidPrefix) {
		return d, formatError("not a CIDv1 of dag-pb with sha2-256")
	}
	copy(d[:], c[len(cidPrefix):])
	return d, nil
}

// Block is one node of the Merkle-DAG: a go-ds-crdt delta with exactly one element, whose value is a bundle.
type Block struct {
	Digest   Digest
	Raw      []byte
	Links    []Digest // strictly ascending; none only for the genesis block
	Priority uint64   // height: 1 for the genesis block
	*Bundle           // nil for the genesis block
}

// EncodeBlock returns the bytes that go-ds-crdt makes of a delta with this one element: dag-pb with the links first.
// Links must be ascending.
func EncodeBlock(links []Digest, priority uint64, value []byte) []byte {
	element := appendField(nil, 1, []byte(elementKey))
	element = appendField(element, 3, value)
	delta := appendField(make([]byte, 0, len(element)+16), 1, element)
	delta = binary.AppendUvarint(append(delta, 3<<3), priority)

	b := make([]byte, 0, len(links)*44+len(delta)+16)
	for _, l := range links {
		link := appendField(nil, 1, l.CID())
		link = append(link, 2<<3|2, 0, 3<<3, 0) // empty name, size 0: boxo writes both
		b = appendField(b, 2, link)
	}
	return appendField(b, 1, delta)
}

// appendField adds a length-delimited protobuf field.
func appendField(b []byte, num byte, value []byte) []byte {
	b = binary.AppendUvarint(append(b, num<<3|2), uint64(len(value)))
	return append(b, value...)
}

// ParseBlock reads a block strictly: only the bytes that EncodeBlock gives are accepted. It checks neither signatures
// nor the block before; see Block.Verify and Block.Follows. The genesis block is refused: every agent derives
// its own.
func ParseBlock(raw []byte) (*Block, error) {
	b, value, err := parseNode(raw)
	if err != nil {
		return nil, err
	}
	b.Bundle, err = ParseBundle(value)
	if err != nil {
		return nil, err
	}
	if len(b.Links) == 0 {
		return nil, formatError("block without links")
	}
	return b, nil
}

// ParseGenesisBlock reads the genesis block of a network.
func ParseGenesisBlock(raw []byte, network NetworkID, epoch uint32) (*Block, error) {
	if !bytes.Equal(raw, GenesisBlock(network, epoch)) {
		return nil, formatError("not the genesis block of network %s", network)
	}
	b, _, err := parseNode(raw)
	return b, err
}

func parseNode(raw []byte) (*Block, []byte, error) {
	if len(raw) > MaxBlock {
		return nil, nil, formatError("block of %d bytes, the limit is %d", len(raw), MaxBlock)
	}
	b := &Block{Digest: DigestOf(raw), Raw: raw}
	d := newReader(raw)
	for d.Err == nil && len(d.Left) > 0 && d.Left[0] == 2<<3|2 {
		l := newReader(field(&d, 2))
		link, err := DigestFromCID(field(&l, 1))
		if l.Err == nil && err != nil {
			return nil, nil, err
		}
		if !bytes.Equal(l.Left, []byte{2<<3 | 2, 0, 3 << 3, 0}) {
			l.Fail("link with a name or size")
		}
		if l.Err != nil {
			return nil, nil, l.Err
		}
		if n := len(b.Links); n > 0 && bytes.Compare(b.Links[n-1][:], link[:]) >= 0 {
			d.Fail("links are not ascending")
		}
		b.Links = append(b.Links, link)
		if len(b.Links) > MaxLinks {
			d.Fail("more than %d links", MaxLinks)
		}
	}
	delta := newReader(field(&d, 1))
	if err := d.End(); err != nil {
		return nil, nil, err
	}
	element := newReader(field(&delta, 1))
	if delta.U8() != 3<<3 {
		delta.Fail("delta is not one element and a priority")
	}
	b.Priority = delta.Uvarint(1 << 63)
	if b.Priority == 0 {
		delta.Fail("priority 0")
	}
	if err := delta.End(); err != nil {
		return nil, nil, err
	}
	if key := field(&element, 1); element.Err == nil && string(key) != elementKey {
		element.Fail("element key %q", key)
	}
	value := field(&element, 3)
	if element.Err == nil && len(value) == 0 {
		element.Fail("empty element")
	}
	return b, value, element.End()
}

// field reads a length-delimited protobuf field with this number.
func field(d *wire.Reader, num byte) []byte {
	if tag := d.U8(); d.Err == nil && tag != num<<3|2 {
		d.Fail("field tag %#x, want field %d", tag, num)
	}
	return d.Blob(MaxBlock)
}

// Verify checks all signatures of the block. It is the costly part of the block rule (about 50 us a signature) and
// depends on nothing but the bytes.
func (b *Block) Verify(network NetworkID) error { return b.Bundle.Verify(network, b.Links) }

// Header is what the block rule needs to know of a block that another one names.
type Header struct {
	Priority    uint64
	Origin      PublicKey
	Epoch       uint32
	Incarnation uint64
	Seq         uint64 // 0 for the genesis block
}

// Header returns the block's own header.
func (b *Block) Header() Header {
	h := Header{Priority: b.Priority}
	if b.Bundle != nil {
		h.Origin, h.Epoch, h.Incarnation, h.Seq = b.Origin, b.Epoch, b.Incarnation, b.Seq
	}
	return h
}

// MissingError lists blocks that a block names and that are not known here. The block may be valid; ask for these.
type MissingError struct{ Digests []Digest }

func (e *MissingError) Error() string {
	return fmt.Sprintf("%d blocks that it names are not known here", len(e.Digests))
}

// Follows is the second half of the block rule: the chain of the origin continues. It returns an error that wraps ErrFormat if
// the header, that of the previous block, is not one number before in the same chain, or not lower.
//
// The rule is frozen: it is a pure function of the block and the one before it. Clock, policy, config and load may delay or
// hide a block, never make it invalid, or the fleet splits.
func (b *Block) Follows(prev Header) error {
	if prev.Origin != b.Origin || prev.Epoch != b.Epoch || prev.Incarnation != b.Incarnation || prev.Seq != b.Seq-1 {
		return formatError("the previous block is not number %d of the same chain", b.Seq-1)
	}
	return b.above(b.Prev, prev.Priority)
}

// Begins is the same for the first block of a chain.
func (b *Block) Begins(network NetworkID) error {
	return b.above(DigestOf(GenesisBlock(network, b.Epoch)), 1)
}

// above checks the priority, which no signature covers: otherwise any member could wrap a good bundle into a second valid block.
func (b *Block) above(below Digest, priority uint64) error {
	if b.Priority <= priority {
		return formatError("the previous block is not lower")
	}
	if len(b.Links) == 1 && b.Links[0] == below && b.Priority != priority+1 {
		return formatError("priority %d, the only link gives %d", b.Priority, priority+1)
	}
	return nil
}
