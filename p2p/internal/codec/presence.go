package codec

import (
	"time"

	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

// Lowest names the lowest key that the sender reaches, and over how many connections.
type Lowest struct {
	Key  uint64 // its first 48 bits, which a metric can hold
	Hops uint8
}

// LowestOf returns what a host says that reaches no key below its own.
func LowestOf(k record.PublicKey) Lowest { return Lowest{Key: be.Uint64(k[:]) >> 16} }

// Encode returns the payload.
func (l Lowest) Encode() []byte { return append(be.AppendUint64(nil, l.Key), l.Hops) }

// ParseLowest parses what Lowest.Encode returns.
func ParseLowest(b []byte) (Lowest, error) {
	r := newReader(b)
	l := Lowest{Key: r.U64(), Hops: r.U8()}
	return l, r.End()
}

// Few is how many members the sender is connected to. Zero stands for many.
type Few uint8

// Encode returns the payload.
func (f Few) Encode() []byte { return []byte{byte(f)} }

// ParseFew parses what Few.Encode returns.
func ParseFew(b []byte) (Few, error) {
	r := newReader(b)
	f := Few(r.U8())
	return f, r.End()
}

// RunID is a number that an agent draws at each start. Zero stands for none.
type RunID uint32

// Encode returns the payload.
func (id RunID) Encode() []byte { return be.AppendUint32(nil, uint32(id)) }

// ParseRunID parses what RunID.Encode returns.
func ParseRunID(b []byte) (RunID, error) {
	r := newReader(b)
	id := RunID(r.U32())
	return id, r.End()
}

// MaxRuns is the limit of the list in a RunsQuestion.
const MaxRuns = 4096

// KeyMark is the start of a key. If two keys share it, that costs a needless answer.
type KeyMark uint32

// MarkOfKey returns the mark of a key.
func MarkOfKey(k record.PublicKey) KeyMark { return KeyMark(be.Uint32(k[:])) }

// KnownRun is the run of a member that the sender is connected to.
type KnownRun struct {
	Member KeyMark
	ID     RunID
}

// RunsQuestion asks for other runs of some members.
type RunsQuestion struct {
	Sent  time.Duration // a reading of the sender's own clock
	Known []KnownRun
}

// Encode returns the payload.
func (q RunsQuestion) Encode() []byte {
	b := be.AppendUint64(nil, uint64(q.Sent))
	for _, k := range q.Known[:min(len(q.Known), MaxRuns)] {
		b = be.AppendUint32(b, uint32(k.Member))
		b = be.AppendUint32(b, uint32(k.ID))
	}
	return b
}

// ParseRunsQuestion parses what RunsQuestion.Encode returns.
func ParseRunsQuestion(b []byte) (q RunsQuestion, err error) {
	r := newReader(b)
	q.Sent = time.Duration(r.U64())
	q.Known, err = readAll(r, MaxRuns, func(r *wire.Reader) KnownRun { return KnownRun{KeyMark(r.U32()), RunID(r.U32())} })
	return q, err
}

// OtherRun is one answer to a RunsQuestion.
type OtherRun struct {
	Sent        time.Duration // as in the question
	Member      record.PublicKey
	ID          RunID
	First, Last time.Duration // how long ago the sender saw it
	Addr        string
}

const maxAddrLen = 255

// Encode returns the payload.
func (o OtherRun) Encode() []byte {
	b := be.AppendUint64(nil, uint64(o.Sent))
	b = append(b, o.Member[:]...)
	b = be.AppendUint32(b, uint32(o.ID))
	b = be.AppendUint64(b, uint64(o.First))
	b = be.AppendUint64(b, uint64(o.Last))
	return appendBlob(b, []byte(o.Addr[:min(len(o.Addr), maxAddrLen)]))
}

// ParseOtherRun parses what OtherRun.Encode returns.
func ParseOtherRun(b []byte) (OtherRun, error) {
	r := newReader(b)
	o := OtherRun{Sent: time.Duration(r.U64()), Member: r.Array(), ID: RunID(r.U32())}
	o.First = time.Duration(r.U64())
	o.Last = time.Duration(r.U64())
	o.Addr = string(r.Blob(maxAddrLen))
	if r.Err == nil && (o.Last < 0 || o.First < o.Last || !Printable(o.Addr)) {
		r.Fail("run with impossible times or address")
	}
	return o, r.End()
}
