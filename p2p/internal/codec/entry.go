package codec

import (
	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

// MaxWants is how many entries one request may ask for.
const MaxWants = 256

// EncodeWants returns a request for entries.
func EncodeWants(ws []record.Want) []byte {
	b := make([]byte, 0, len(ws)*(16+record.VersionSize+32))
	for _, w := range ws {
		b = append(b, w.PathKey[:]...)
		b = w.Version.Append(b)
		b = append(b, w.Entry[:]...)
	}
	return b
}

// ParseWants parses a request for 1 to 256 entries.
func ParseWants(b []byte) ([]record.Want, error) {
	if len(b) == 0 {
		return nil, Invalidf("no wants")
	}
	return readAll(newReader(b), MaxWants, func(r *wire.Reader) (w record.Want) {
		copy(w.PathKey[:], r.Bytes(16))
		w.Version, w.Entry = versionFrom(r), r.Array()
		return w
	})
}

// AppendAnswer appends the answer to one want.
func AppendAnswer(b []byte, a record.Answer) []byte {
	return appendBlob(append(b, byte(a.Status)), a.Entry)
}

// ParseAnswers parses answers to the end of b. They share memory with it.
func ParseAnswers(b []byte) ([]record.Answer, error) {
	return readAll(newReader(b), MaxWants, func(r *wire.Reader) record.Answer {
		a := record.Answer{Status: record.AnswerStatus(r.U8()), Entry: r.Blob(maxEntryInWire)}
		if r.Err == nil && (a.Status > record.Denied || (len(a.Entry) > 0) != (a.Status == record.Here || a.Status == record.HereStub)) {
			r.Fail("answer with status %d and %d bytes", a.Status, len(a.Entry))
		}
		return a
	})
}

// EncodeChunkWants returns a request for chunks: wants with the chunk in place of the entry.
func EncodeChunkWants(ws []record.ChunkWant) []byte {
	wants := make([]record.Want, len(ws))
	for i, w := range ws {
		wants[i] = record.Want{PathKey: w.PathKey, Version: w.Version, Entry: w.Chunk}
	}
	return EncodeWants(wants)
}

// ParseChunkWants parses what EncodeChunkWants returns.
func ParseChunkWants(b []byte) ([]record.ChunkWant, error) {
	wants, err := ParseWants(b)
	ws := make([]record.ChunkWant, len(wants))
	for i, w := range wants {
		ws[i] = record.ChunkWant{PathKey: w.PathKey, Version: w.Version, Chunk: w.Entry}
	}
	return ws, err
}

// ParseChunk reads an answer to a chunk want: its status and, if the chunk is here, its bytes.
func ParseChunk(b []byte) (a record.Answer, err error) {
	if len(b) == 0 || len(b) > 1+record.ChunkSize {
		return a, Invalidf("chunk of %d bytes", len(b))
	}
	a.Status, a.Entry = record.AnswerStatus(b[0]), b[1:]
	switch a.Status {
	case record.Here:
	case record.NotHere, record.Denied:
		if len(a.Entry) > 0 {
			return a, Invalidf("a chunk that is not here has %d bytes", len(a.Entry))
		}
	default:
		return a, Invalidf("chunk with status %d", a.Status)
	}
	return a, nil
}
