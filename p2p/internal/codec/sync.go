package codec

import (
	"bytes"
	"slices"

	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

// The limits and sizes of a sync.
const (
	MaxDigests        = 4096           // in one frame
	PositionsPerFrame = 12000          // of a version vector
	MaxVectorFrames   = 16             // of one version vector
	PositionSize      = 32 + 8 + 8 + 8 // bytes
)

// EncodeVector returns the compressed payloads of the frames of a version vector. A vector that does not fit is cut: the other side
// then sends more than is needed, never less.
func EncodeVector(v []record.Position) [][]byte {
	var out [][]byte
	for chunk := range slices.Chunk(v[:min(len(v), PositionsPerFrame*MaxVectorFrames)], PositionsPerFrame) {
		b := make([]byte, 0, len(chunk)*PositionSize)
		for _, p := range chunk {
			b = append(b, p.Origin[:]...)
			b = be.AppendUint64(b, p.Incarnation)
			b = be.AppendUint64(b, p.Seq)
			b = append(b, p.Mark[:]...)
		}
		out = append(out, Compress(b))
	}
	return out
}

// ParseVector parses one payload of EncodeVector, decompressed.
func ParseVector(b []byte) ([]record.Position, error) {
	return readAll(newReader(b), PositionsPerFrame, func(r *wire.Reader) record.Position {
		p := record.Position{Origin: r.Array(), Incarnation: r.U64(), Seq: r.U64()}
		copy(p.Mark[:], r.Bytes(8))
		return p
	})
}

// EncodeDigests joins the first MaxDigests block digests.
func EncodeDigests(ds []record.Digest) []byte { return encodeList(ds, MaxDigests) }

// ParseDigests parses what EncodeDigests returns.
func ParseDigests(b []byte) ([]record.Digest, error) { return parseList[record.Digest](b, MaxDigests) }

// maxAllHeads is how many heads fit into FrameAllHeads.
const maxAllHeads = MaxFrame / len(record.Digest{})

// EncodeAllHeads joins the heads, and reports whether all of them fit.
func EncodeAllHeads(heads []record.Digest) (payload []byte, complete bool) {
	return encodeList(heads, maxAllHeads), len(heads) <= maxAllHeads
}

// ParseAllHeads parses what EncodeAllHeads returns.
func ParseAllHeads(b []byte) ([]record.Digest, error) {
	return parseList[record.Digest](b, maxAllHeads)
}

// Done ends the answer to a request for blocks or heads.
type Done struct {
	Note    DigestNote
	Counted bool   // heads were compared
	Unknown uint32 // then: how many of the asker's heads the sender lacks
}

// Encode returns the payload.
func (d Done) Encode() []byte {
	if !d.Counted {
		return d.Note.Encode()
	}
	return be.AppendUint32(d.Note.Encode(), d.Unknown)
}

// ParseDone parses what Done.Encode returns.
func ParseDone(b []byte) (d Done, err error) {
	const noteSize = 1 + 8 + 32
	if len(b) == noteSize+4 {
		d.Counted, d.Unknown = true, be.Uint32(b[noteSize:])
		b = b[:noteSize]
	}
	d.Note, err = ParseDigestNote(b)
	return d, err
}

// HeadsPerQuestion is how many heads an asker sends at a time. The answer has room for twice as many, so it reaches beyond the last.
const HeadsPerQuestion = MaxDigests / 2

// EncodeHeads encodes the answer to some heads of a peer. Both lists ascend. If not all heads fit, it begins where the question does,
// and continues with the lowest after the highest. So the answers to all parts of the peer's heads cover all of ours.
func EncodeHeads(heads, asked []record.Digest) []byte {
	if len(heads) <= MaxDigests || len(asked) == 0 {
		return EncodeDigests(heads)
	}
	from, _ := slices.BinarySearchFunc(heads, asked[0], func(a, b record.Digest) int { return bytes.Compare(a[:], b[:]) })
	return EncodeDigests(slices.Concat(heads[from:], heads[:from]))
}
