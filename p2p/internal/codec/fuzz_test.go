package codec

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

func FuzzFrame(f *testing.F) {
	f.Add([]byte{FrameHello, 0, 0, 0, 1, 7})
	f.Add([]byte{FrameHello, 0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		r := NewConn(pipe{bytes.NewReader(b), nil}, nil)
		var back bytes.Buffer
		w := NewConn(pipe{nil, &back}, nil)
		for {
			kind, payload, err := r.Read(time.Second)
			if err != nil {
				break
			}
			if err := w.Write(kind, payload); err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.HasPrefix(b, back.Bytes()) {
			t.Fatal("frames do not write as they were read")
		}
	})
}

// fuzzParser: whatever is parsed encodes to the same bytes, and nothing crashes.
func fuzzParser[T any](f *testing.F, parse func([]byte) (T, error), encode func(T) []byte, seeds ...T) {
	f.Helper()
	for _, s := range seeds {
		b := encode(s)
		if _, err := parse(b); err != nil {
			f.Fatalf("seed %v: %v", s, err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := parse(b)
		if err != nil {
			if !errors.Is(err, ErrInvalid) {
				t.Fatalf("error of a foreign kind: %v", err)
			}
			return
		}
		if back := encode(v); !bytes.Equal(back, b) {
			t.Fatalf("%x parses and encodes to %x", b, back)
		}
	})
}

func FuzzHello(f *testing.F) {
	fuzzParser(f, ParseHello, (*Hello).Encode, &Hello{}, &Hello{Network: record.NetworkID{1}, Format: 1, Milli: 5, Incarnation: 6, Version: "1.0", Name: "a", Record: []byte{1}})
}

func FuzzDigestNote(f *testing.F) {
	fuzzParser(f, ParseDigestNote, DigestNote.Encode, DigestNote{}, DigestNote{Ask: true, Serial: 7, Digest: [32]byte{1}})
}

func FuzzShownNote(f *testing.F) {
	fuzzParser(f, ParseShownNote, ShownNote.Encode, ShownNote{}, ShownNote{Settled: true, Blocks: [32]byte{1}, Policy: [32]byte{2}, Shown: [32]byte{3}})
}

func FuzzPing(f *testing.F) { fuzzParser(f, ParsePing, EncodePing, 0, time.Hour) }

func FuzzPong(f *testing.F) { fuzzParser(f, ParsePong, Pong.Encode, Pong{}, Pong{Sent: 1, Milli: 2}) }

func FuzzDone(f *testing.F) {
	fuzzParser(f, ParseDone, Done.Encode, Done{}, Done{Note: DigestNote{Serial: 1}, Counted: true, Unknown: 2})
}

// FuzzVector fuzzes what is inside the compression; the decompressor has fuzz tests of its own.
func FuzzVector(f *testing.F) {
	plain := func(v []record.Position) []byte {
		var b []byte
		for _, p := range EncodeVector(v) {
			raw, err := Decompress(p)
			if err != nil {
				f.Fatal(err)
			}
			b = append(b, raw...)
		}
		return b
	}
	fuzzParser(f, ParseVector, plain, nil, []record.Position{{Incarnation: 1, Seq: 2, Mark: [8]byte{3}}, {Seq: 1}})
}

// FuzzCompressed feeds raw bytes to the decompressor and every parser behind it.
func FuzzCompressed(f *testing.F) {
	f.Add(Compress([]byte("x")))
	f.Add(Compress(make([]byte, MaxPolicyText+1)))
	f.Fuzz(func(t *testing.T, b []byte) {
		raw, err := Decompress(b)
		if err != nil {
			return
		}
		if len(raw) > MaxPolicyText {
			t.Fatalf("%d bytes came out", len(raw))
		}
		_, _ = ParseVector(raw)
		_, _ = ParseAllHeads(raw)
		_, _ = ParseParcels(raw)
		_, _ = ParseAnswers(raw)
	})
}

// FuzzProgress fuzzes questions how far a write is, and the same bytes as the answer to one about two writes.
func FuzzProgress(f *testing.F) {
	f.Add(EncodeQuestion(progress.StageMirrored, []progress.PathVersion{{Path: "/a", Version: record.Version{HLC: 1}}, {Path: "/b/c", Version: record.Version{Index: 2}}}))
	f.Add(EncodeHolds(progress.HoldsQuestion{Of: []record.Want{{PathKey: record.Tag{1}, Version: record.Version{HLC: 1}}}}))
	f.Add(EncodeHeld(progress.HoldsAnswer{Stays: true, Held: []bool{true, false}}))
	f.Add(EncodeProgress(progress.Progress{Fault: holdup.Fault("f"), Of: []progress.Reached{{Stage: progress.StageStored, Unmirrored: true}, {Stage: progress.StageTriggered, Shown: record.Version{HLC: 3}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if want, of, err := ParseQuestion(b); err == nil && !bytes.Equal(EncodeQuestion(want, of), b) {
			t.Fatalf("%x is read as a question for %d of %v", b, want, of)
		}
		if q, err := ParseHolds(b); err == nil && !bytes.Equal(EncodeHolds(q), b) {
			t.Fatalf("%x is read as the question %+v", b, q)
		}
		if a, err := ParseHeld(b, 2); err == nil && !bytes.Equal(EncodeHeld(a), b) {
			t.Fatalf("%x is read as the answer %+v", b, a)
		}
		if p, err := ParseProgress(b, 2); err == nil && (len(p.Of) != 2 || Visible([]byte(p.Fault.String())) != p.Fault.String()) {
			t.Fatalf("%x is read as the answer %+v", b, p)
		}
	})
}

// FuzzCompare fuzzes what is inside the compression of both steps of a comparison. Empty buckets follow the bytes, as 80 KB
// of others would slow the fuzzer down.
func FuzzCompare(f *testing.F) {
	f.Add(ShownNote{Settled: true}.Encode())
	f.Add(appendBlob(record.Version{HLC: 1, Index: 2}.Append(nil), []byte("/a")))
	f.Fuzz(func(t *testing.T, b []byte) {
		raw := slices.Concat(b, make([]byte, Buckets*BucketSize))
		if sums, err := ParseSummary(Compress(raw)); err == nil {
			if back, err := Decompress(sums.Encode()); err != nil || !bytes.Equal(back, raw) {
				t.Fatalf("%x is read as %+v", b, sums.Note)
			}
		}
		if keys, err := ParseKeys(b); err == nil && !bytes.Equal(EncodeKeys(keys), b) {
			t.Error("keys are written in another way")
		}
		if list, err := ParseListed(Compress(b)); err == nil {
			var back []byte
			for _, e := range list {
				back = appendBlob(e.Version.Append(back), []byte(e.Path))
			}
			if !bytes.Equal(back, b) {
				t.Fatalf("%x is read as %v", b, list)
			}
		}
	})
}

func FuzzDigests(f *testing.F) {
	fuzzParser(f, ParseDigests, EncodeDigests, nil, []record.Digest{{1}, {2}})
}

func FuzzParcels(f *testing.F) {
	encode := func(ps []record.Parcel) []byte {
		var b []byte
		for _, p := range ps {
			b = AppendParcel(b, p)
		}
		return b
	}
	fuzzParser(f, ParseParcels, encode, []record.Parcel{{Block: []byte{1}}, {Entries: [][]byte{{}, {2}}}})
}

func FuzzWants(f *testing.F) {
	fuzzParser(f, ParseWants, EncodeWants, []record.Want{{PathKey: record.Tag{1}, Version: record.Version{HLC: 5, Index: 3}}})
}

func FuzzAnswers(f *testing.F) {
	encode := func(as []record.Answer) []byte {
		var b []byte
		for _, a := range as {
			b = AppendAnswer(b, a)
		}
		return b
	}
	fuzzParser(f, ParseAnswers, encode, []record.Answer{{}, {Status: record.Here, Entry: []byte{1}}, {Status: record.Denied}})
}

func FuzzChunkWants(f *testing.F) {
	fuzzParser(f, ParseChunkWants, EncodeChunkWants, []record.ChunkWant{{PathKey: record.Tag{1}, Chunk: record.ID{2}}})
}

func FuzzChunk(f *testing.F) {
	f.Add([]byte{1, 2, 3})
	f.Fuzz(func(t *testing.T, b []byte) {
		if a, err := ParseChunk(b); err == nil && len(a.Entry) > record.ChunkSize {
			t.Fatal("too large")
		}
	})
}

func FuzzRecords(f *testing.F) {
	fuzzParser(f, ParseRecords, EncodeRecords, nil, [][]byte{{1}, {}})
}

func FuzzPolicyHaves(f *testing.F) {
	f.Add(EncodeHaves([][]byte{{1}, {2}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, err := ParseHaves(b); err == nil && len(h) > MaxHaves {
			t.Fatal("too many")
		}
	})
}
