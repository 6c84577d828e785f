package p2p

import (
	"encoding/binary"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/klauspost/compress/zstd"

	"syncagent/crdtstore/record"
	"syncagent/crdtstore/record/wire"
	"syncagent/internal/progress"
)

// Limits of what one frame may hold. They are part of the protocol.
const (
	maxNameLen     = 63
	maxVersionLen  = 64
	maxAddrRecord  = 8 << 10
	maxPeerRecords = 64
	maxDigests     = 4096
	maxWants       = 256
	maxHaves       = 1024
	maxPolicyText  = 1<<20 + 64<<10 // the text and its signature lines

	vectorFrame    = 12000 // positions in one frame
	maxVector      = 16    // frames
	positionSize   = 32 + 8 + 8 + 8
	parcelsTarget  = 384 << 10 // bytes of parcels, before compression, after which a frame is sent
	parcelsFirst   = 24 << 10  // the same for the first frame of an answer; each next one may be twice as long
	maxEntryInWire = record.MaxInlineValue + 4<<10
)

var be = binary.BigEndian

// Encoder and decoder are safe for concurrent use. Their windows are small to save memory, and because frames are small. The
// first New makes them: their channels must not belong to the synctest bubble of one test.
var (
	zEncoder = sync.OnceValue(newEncoder)
	zDecoder = sync.OnceValue(func() *zstd.Decoder {
		return must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(2), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(maxPolicyText)))
	})
)

func newEncoder() *zstd.Encoder {
	e := must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2),
		zstd.WithWindowSize(256<<10), zstd.WithLowerEncoderMem(true)))
	e.EncodeAll(nil, nil) // this makes its channel
	return e
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // constant options, checked by every test
	}
	return v
}

func compress(b []byte) []byte { return appendCompressed(nil, b) }

// appendCompressed adds a zstd frame of b. Values that do not shrink are stored in it as they are: to find that out anew for each of
// them takes a tenth of the time of a large sync.
func appendCompressed(to, b []byte) []byte {
	if len(b) >= smallPayload && !shrinks(b) {
		return appendStored(to, b)
	}
	return zEncoder().EncodeAll(b, to)
}

// shrinks looks at four pieces of b: a block in front of the values, which are text, is mostly hashes.
func shrinks(b []byte) bool {
	const piece = 4 << 10
	sample := make([]byte, 0, 4*piece)
	for i := range 4 {
		from := i * (len(b) - piece) / 3
		sample = append(sample, b[from:from+piece]...)
	}
	return len(zEncoder().EncodeAll(sample, nil)) < len(sample)*15/16
}

// appendStored adds b as a zstd frame of blocks that are not compressed (RFC 8878, section 3.1.1).
func appendStored(to, b []byte) []byte {
	const (
		magic     = 0xfd2fb528
		sized     = 0xa0      // the length of b follows in four bytes, and is the size of the window
		blockSize = 128 << 10 // at most
	)
	le := binary.LittleEndian
	out := slices.Grow(to, len(b)+len(b)/blockSize*3+16)
	out = le.AppendUint32(append(le.AppendUint32(out, magic), sized), uint32(len(b)))
	for len(b) > 0 {
		n := min(len(b), blockSize)
		head := uint32(n) << 3
		if n == len(b) {
			head |= 1 // the last block
		}
		out = append(append(out, byte(head), byte(head>>8), byte(head>>16)), b[:n]...)
		b = b[n:]
	}
	return out
}

// decompress returns at most maxPolicyText bytes, whatever the payload claims.
func decompress(b []byte) ([]byte, error) {
	v, err := zDecoder().DecodeAll(b, nil)
	if err != nil {
		return nil, frameError("compressed payload: %v", err)
	}
	return v, nil
}

func newReader(b []byte) wire.Reader { return wire.NewReader(b, errFrame) }

// readAll reads items to the end of what r has left, and fails if there are more than most. What it returns without an error is not nil.
func readAll[T any](r wire.Reader, most int, one func(*wire.Reader) T) ([]T, error) {
	all := []T{}
	for len(r.Left) > 0 && r.Err == nil {
		if len(all) == most {
			r.Fail("more than %d items", most)
		}
		all = append(all, one(&r))
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	return all, nil
}

func versionFrom(r *wire.Reader) record.Version {
	b := r.Bytes(record.VersionSize)
	v, err := record.VersionFrom(b)
	if err != nil {
		r.Fail("version: %w", err)
	}
	return v
}

func appendBlob(b, v []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

func appendFlag(b []byte, is bool) []byte {
	if is {
		return append(b, 1)
	}
	return append(b, 0)
}

func flagFrom(r *wire.Reader) bool {
	b := r.U8()
	if b > 1 {
		r.Fail("unknown flags %#x", b)
	}
	return b == 1
}

func appendPlaced(b []byte, p progress.PathVersion) []byte {
	return appendBlob(p.Version.Append(b), []byte(p.Path))
}

func placedFrom(r *wire.Reader) progress.PathVersion {
	p := progress.PathVersion{Version: versionFrom(r), Path: string(r.Blob(record.MaxPath))}
	if r.Err == nil && record.CheckPath(p.Path) != nil {
		r.Fail("invalid path")
	}
	return p
}

// hello is the first frame of every stream in both directions.
type hello struct {
	Network     record.NetworkID
	Format      uint16 // highest record format known
	Milli       int64  // agent time
	Incarnation uint64
	Version     string
	Name        string
	Record      []byte // the sender's signed address record; empty except on control and policy streams
}

func (h *hello) encode() []byte {
	b := append([]byte(nil), h.Network[:]...)
	b = be.AppendUint16(b, h.Format)
	b = be.AppendUint64(b, uint64(h.Milli))
	b = be.AppendUint64(b, h.Incarnation)
	b = appendBlob(b, []byte(h.Version))
	b = appendBlob(b, []byte(h.Name))
	return appendBlob(b, h.Record)
}

func parseHello(b []byte) (*hello, error) {
	r := newReader(b)
	h := &hello{Network: r.Array(), Format: r.U16(), Milli: int64(r.U64()), Incarnation: r.U64()}
	if h.Milli < 0 {
		r.Fail("agent time out of range")
	}
	h.Version = string(r.Blob(maxVersionLen))
	h.Name = string(r.Blob(maxNameLen))
	if r.Err == nil && (!printable(h.Version) || !printable(h.Name)) {
		r.Fail("name or version with other than visible ASCII")
	}
	h.Record = r.Blob(maxAddrRecord)
	return h, r.End()
}

// printable reports whether s can be written to logs and terminals as it is.
func printable(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// visible returns text of a peer as it can be written to logs and terminals.
func visible(b []byte) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, strings.ToValidUTF8(string(b), "?"))
}

// digestNote says what the sender has. Ask requests the receiver's own digest in return.
type digestNote struct {
	Ask    bool
	Serial uint64 // of the policy in force
	Digest [32]byte
}

func (d digestNote) encode() []byte {
	return append(be.AppendUint64(appendFlag(nil, d.Ask), d.Serial), d.Digest[:]...)
}

func parseDigestNote(b []byte) (d digestNote, err error) {
	r := newReader(b)
	d = digestNote{Ask: flagFrom(&r), Serial: r.U64(), Digest: r.Array()}
	return d, r.End()
}

// encodeVector returns the payloads of the frames that the vector needs. A vector that does not fit is cut: the other side then
// sends more than is needed, never less.
func encodeVector(v []record.Position) [][]byte {
	var out [][]byte
	for chunk := range slices.Chunk(v[:min(len(v), vectorFrame*maxVector)], vectorFrame) {
		b := make([]byte, 0, len(chunk)*positionSize)
		for _, p := range chunk {
			b = append(b, p.Origin[:]...)
			b = be.AppendUint64(b, p.Incarnation)
			b = be.AppendUint64(b, p.Seq)
			b = append(b, p.Mark[:]...)
		}
		out = append(out, compress(b))
	}
	return out
}

// parseVector reads one of these payloads, decompressed.
func parseVector(b []byte) ([]record.Position, error) {
	return readAll(newReader(b), vectorFrame, func(r *wire.Reader) record.Position {
		p := record.Position{Origin: r.Array(), Incarnation: r.U64(), Seq: r.U64()}
		copy(p.Mark[:], r.Bytes(8))
		return p
	})
}

// encodeList joins the first max of some hashes or keys.
func encodeList[T ~[32]byte](all []T, most int) []byte {
	b := make([]byte, 0, 32*len(all))
	for _, one := range all[:min(len(all), most)] {
		b = append(b, one[:]...)
	}
	return b
}

func parseList[T ~[32]byte](b []byte, most int) ([]T, error) {
	return readAll(newReader(b), most, func(r *wire.Reader) T { return T(r.Array()) })
}

func encodeDigests(ds []record.Digest) []byte { return encodeList(ds, maxDigests) }

func parseDigests(b []byte) ([]record.Digest, error) { return parseList[record.Digest](b, maxDigests) }

// appendParcel appends a parcel. Its block may be missing.
func appendParcel(b []byte, p record.Parcel) []byte {
	b = appendBlob(b, p.Block)
	b = binary.AppendUvarint(b, uint64(len(p.Entries)))
	for _, e := range p.Entries {
		b = appendBlob(b, e)
	}
	return b
}

// parseParcels reads parcels to the end of b. They share memory with it.
func parseParcels(b []byte) ([]record.Parcel, error) {
	return readAll(newReader(b), len(b), func(r *wire.Reader) record.Parcel {
		p := record.Parcel{Block: r.Blob(record.MaxBlock)}
		n := r.Uvarint(record.MaxSlots)
		if n > 0 {
			p.Entries = make([][]byte, 0, min(n, 16))
		}
		for ; n > 0 && r.Err == nil; n-- {
			p.Entries = append(p.Entries, r.Blob(maxEntryInWire))
		}
		if r.Err == nil && len(p.Block) == 0 && len(p.Entries) == 0 {
			r.Fail("empty parcel")
		}
		return p
	})
}

func encodeWants(ws []record.Want) []byte {
	b := make([]byte, 0, len(ws)*(16+record.VersionSize+32))
	for _, w := range ws {
		b = append(b, w.PathKey[:]...)
		b = w.Version.Append(b)
		b = append(b, w.Entry[:]...)
	}
	return b
}

func parseWants(b []byte) ([]record.Want, error) {
	if len(b) == 0 {
		return nil, frameError("no wants")
	}
	return readAll(newReader(b), maxWants, func(r *wire.Reader) (w record.Want) {
		copy(w.PathKey[:], r.Bytes(16))
		w.Version, w.Entry = versionFrom(r), r.Array()
		return w
	})
}

func appendAnswer(b []byte, a record.Answer) []byte {
	return appendBlob(append(b, byte(a.Status)), a.Entry)
}

func parseAnswers(b []byte) ([]record.Answer, error) {
	return readAll(newReader(b), maxWants, func(r *wire.Reader) record.Answer {
		a := record.Answer{Status: record.AnswerStatus(r.U8()), Entry: r.Blob(maxEntryInWire)}
		if r.Err == nil && (a.Status > record.Denied || (len(a.Entry) > 0) != (a.Status == record.Here || a.Status == record.HereStub)) {
			r.Fail("answer with status %d and %d bytes", a.Status, len(a.Entry))
		}
		return a
	})
}

// encodeRecords joins signed address records.
func encodeRecords(rs [][]byte) []byte {
	var b []byte
	for _, r := range rs[:min(len(rs), maxPeerRecords)] {
		b = appendBlob(b, r)
	}
	return b
}

func parseRecords(b []byte) ([][]byte, error) {
	return readAll(newReader(b), maxPeerRecords, func(r *wire.Reader) []byte { return r.Blob(maxAddrRecord) })
}
