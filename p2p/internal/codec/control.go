package codec

import (
	"hash/crc32"
	"slices"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

// The limits of hello and of address records.
const (
	MaxNameLen    = 63      // bytes
	MaxVersionLen = 64      // bytes
	MaxAddrRecord = 8 << 10 // bytes
	MaxRecords    = 64      // in one frame
)

// Hello is the first frame of every stream in both directions.
type Hello struct {
	Network     record.NetworkID
	Format      uint16 // highest record format known
	Milli       int64  // agent time
	Incarnation uint64
	Version     string
	Name        string
	Record      []byte // the sender's signed address record; empty except on control and policy streams
}

// Encode returns the payload.
func (h *Hello) Encode() []byte {
	b := append([]byte(nil), h.Network[:]...)
	b = be.AppendUint16(b, h.Format)
	b = be.AppendUint64(b, uint64(h.Milli))
	b = be.AppendUint64(b, h.Incarnation)
	b = appendBlob(b, []byte(h.Version))
	b = appendBlob(b, []byte(h.Name))
	return appendBlob(b, h.Record)
}

// ParseHello parses what Hello.Encode returns.
func ParseHello(b []byte) (*Hello, error) {
	r := newReader(b)
	h := &Hello{Network: r.Array(), Format: r.U16(), Milli: int64(r.U64()), Incarnation: r.U64()}
	if h.Milli < 0 {
		r.Fail("agent time out of range")
	}
	h.Version = string(r.Blob(MaxVersionLen))
	h.Name = string(r.Blob(MaxNameLen))
	if r.Err == nil && (!Printable(h.Version) || !Printable(h.Name)) {
		r.Fail("name or version with other than visible ASCII")
	}
	h.Record = r.Blob(MaxAddrRecord)
	return h, r.End()
}

// DigestNote names the blocks and the policy that the sender has. Ask requests the receiver's note in return.
type DigestNote struct {
	Ask    bool
	Serial uint64 // of the policy in force
	Digest [32]byte
}

// Encode returns the payload.
func (d DigestNote) Encode() []byte {
	return append(be.AppendUint64(appendFlag(nil, d.Ask), d.Serial), d.Digest[:]...)
}

// ParseDigestNote parses what DigestNote.Encode returns.
func ParseDigestNote(b []byte) (d DigestNote, err error) {
	r := newReader(b)
	d = DigestNote{Ask: flagFrom(&r), Serial: r.U64(), Digest: r.Array()}
	return d, r.End()
}

// ShownNote is a digest of the values that the sender shows, with the digests of the blocks and the policy that they follow from.
type ShownNote struct {
	Settled               bool // nothing is missing or waits to be judged
	Blocks, Policy, Shown [32]byte
}

// Encode returns the payload.
func (v ShownNote) Encode() []byte {
	return slices.Concat(appendFlag(nil, v.Settled), v.Blocks[:], v.Policy[:], v.Shown[:])
}

// ParseShownNote parses what ShownNote.Encode returns.
func ParseShownNote(b []byte) (v ShownNote, err error) {
	r := newReader(b)
	v = ShownNote{Settled: flagFrom(&r), Blocks: r.Array(), Policy: r.Array(), Shown: r.Array()}
	return v, r.End()
}

// EncodePing returns a ping. Sent is a reading of the sender's own clock, which the pong returns.
func EncodePing(sent time.Duration) []byte { return be.AppendUint64(nil, uint64(sent)) }

// ParsePing parses what EncodePing returns.
func ParsePing(b []byte) (sent time.Duration, err error) {
	r := newReader(b)
	sent = time.Duration(r.U64())
	return sent, r.End()
}

// Pong answers a ping.
type Pong struct {
	Sent  time.Duration // as in the ping
	Milli int64         // agent time of the side that answers
}

// Encode returns the payload.
func (p Pong) Encode() []byte { return be.AppendUint64(EncodePing(p.Sent), uint64(p.Milli)) }

// ParsePong parses what Pong.Encode returns.
func ParsePong(b []byte) (Pong, error) {
	r := newReader(b)
	p := Pong{Sent: time.Duration(r.U64()), Milli: int64(r.U64())}
	return p, r.End()
}

// EncodeRecords joins the first MaxRecords signed address records.
func EncodeRecords(rs [][]byte) []byte {
	var b []byte
	for _, r := range rs[:min(len(rs), MaxRecords)] {
		b = appendBlob(b, r)
	}
	return b
}

// ParseRecords splits signed address records. It does not verify them.
func ParseRecords(b []byte) ([][]byte, error) {
	return readAll(newReader(b), MaxRecords, func(r *wire.Reader) []byte { return r.Blob(MaxAddrRecord) })
}

// RecordMark stands for a signed address record in FrameHeld. It is the CRC-32 of the record.
type RecordMark [4]byte

// MarkOf returns the mark of a record.
func MarkOf(signed []byte) (m RecordMark) {
	be.PutUint32(m[:], crc32.ChecksumIEEE(signed))
	return m
}

const maxMarks = 4096

// ParseMarks splits the payload of FrameHeld.
func ParseMarks(b []byte) (map[RecordMark]bool, error) {
	const size = len(RecordMark{})
	if len(b)%size != 0 || len(b) > maxMarks*size {
		return nil, Invalidf("list of address records of %d bytes", len(b))
	}
	marks := make(map[RecordMark]bool, len(b)/size)
	for mark := range slices.Chunk(b, size) {
		marks[RecordMark(mark)] = true
	}
	return marks, nil
}
