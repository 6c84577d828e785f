package codec

import (
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

// EncodeHolds returns the payload of a question: now(u64, Unix milliseconds), then pathKey[16] version for each version.
func EncodeHolds(q progress.HoldsQuestion) []byte {
	b := make([]byte, 0, 8+len(q.Of)*(len(record.Tag{})+record.VersionSize))
	b = be.AppendUint64(b, uint64(q.Now.UnixMilli()))
	for _, w := range q.Of {
		b = w.Version.Append(append(b, w.PathKey[:]...))
	}
	return b
}

// ParseHolds parses a question about at most progress.MaxHolds versions.
func ParseHolds(b []byte) (q progress.HoldsQuestion, err error) {
	r := newReader(b)
	q.Now = time.UnixMilli(int64(r.U64()))
	q.Of, err = readAll(r, progress.MaxHolds, func(r *wire.Reader) (w record.Want) {
		copy(w.PathKey[:], r.Bytes(len(w.PathKey)))
		w.Version = versionFrom(r)
		return w
	})
	return q, err
}

// EncodeHeld returns the payload of an answer: stays(u8), hides(u8), then held(u8) for each version.
func EncodeHeld(a progress.HoldsAnswer) []byte {
	b := appendFlag(make([]byte, 0, 2+len(a.Held)), a.Stays)
	b = appendFlag(b, a.Hides)
	for _, held := range a.Held {
		b = appendFlag(b, held)
	}
	return b
}

// ParseHeld parses the answer to a question about count versions.
func ParseHeld(b []byte, count int) (progress.HoldsAnswer, error) {
	r := newReader(b)
	a := progress.HoldsAnswer{Stays: flagFrom(&r), Hides: flagFrom(&r), Held: make([]bool, count)}
	for i := range a.Held {
		a.Held[i] = flagFrom(&r)
	}
	return a, r.End()
}
