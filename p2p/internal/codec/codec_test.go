package codec

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// pipe is a stream without deadlines.
type pipe struct {
	io.Reader
	io.Writer
}

func (pipe) SetReadDeadline(time.Time) error  { return nil }
func (pipe) SetWriteDeadline(time.Time) error { return nil }

func TestFramesRoundTrip(t *testing.T) {
	var b bytes.Buffer
	f := NewConn(pipe{&b, &b}, nil)
	payloads := [][]byte{{}, {1}, make([]byte, 64<<10), make([]byte, 64<<10+1), make([]byte, MaxFrame)}
	for i, p := range payloads {
		if err := f.Write(byte(i), p); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Write(0, make([]byte, MaxFrame+1)); err == nil {
		t.Error("a frame over the limit is written")
	}
	for i, p := range payloads {
		kind, got, err := f.Read(time.Second)
		if err != nil || kind != byte(i) || len(got) != len(p) {
			t.Errorf("frame %d: kind %d, %d bytes, %v; want %d bytes", i, kind, len(got), err, len(p))
		}
	}
	if _, _, err := f.Read(time.Second); err != io.EOF {
		t.Errorf("at the end: %v, want EOF", err)
	}
}

func TestBrokenFrames(t *testing.T) {
	for name, c := range map[string]struct {
		b    []byte
		want error
	}{
		"half header":  {[]byte{1, 0, 0}, io.ErrUnexpectedEOF},
		"half payload": {[]byte{1, 0, 0, 0, 2, 9}, io.ErrUnexpectedEOF},
		"half of much": {append([]byte{1, 0, 0x0f, 0, 0}, make([]byte, 100)...), io.ErrUnexpectedEOF},
		"too long":     {[]byte{1, 0, 0x10, 0, 1}, ErrInvalid},
		"giant":        {[]byte{1, 0xff, 0xff, 0xff, 0xff}, ErrInvalid},
	} {
		if _, _, err := NewConn(pipe{bytes.NewReader(c.b), nil}, nil).Read(time.Second); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestCompressStoresWhatDoesNotShrink(t *testing.T) {
	random := make([]byte, 300<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	text := bytes.Repeat([]byte("listen 443 ssl;\n"), 20<<10)
	for name, c := range map[string]struct {
		plain  []byte
		stored bool
	}{
		"values that do not shrink":  {random, true},
		"blocks of 128 KiB":          {random[:256<<10], true},
		"text":                       {text, false},
		"text behind hashes":         {slices.Concat(random[:90<<10], text[:270<<10]), false},
		"too few to look at a part":  {random[:1000], false},
		"the least of which it does": {random[:SmallPayload], true},
	} {
		packed := Compress(c.plain)
		if got := bytes.Equal(packed, appendStored(nil, c.plain)); got != c.stored {
			t.Errorf("%s: stored %t", name, got)
		}
		if raw, err := Decompress(packed); err != nil || !bytes.Equal(raw, c.plain) {
			t.Errorf("%s: %d bytes came back as %d, %v", name, len(c.plain), len(raw), err)
		}
	}
}

func TestWireLimits(t *testing.T) {
	long := make([]record.Digest, MaxDigests+1)
	if got, err := ParseDigests(EncodeDigests(long)); err != nil || len(got) != MaxDigests {
		t.Errorf("a long list is cut to %d, %v", len(got), err)
	}
	vector := make([]record.Position, 3*PositionsPerFrame+1)
	for i := range vector {
		vector[i] = record.Position{Incarnation: uint64(i), Seq: 1, Mark: [8]byte{byte(i)}}
	}
	var back []record.Position
	parts := EncodeVector(vector)
	for _, p := range parts {
		raw, err := Decompress(p)
		if err != nil {
			t.Fatal(err)
		}
		v, err := ParseVector(raw)
		if err != nil || len(p) > MaxFrame {
			t.Fatalf("%d bytes, %v", len(p), err)
		}
		back = append(back, v...)
	}
	if !reflect.DeepEqual(vector, back) || len(parts) != 4 {
		t.Errorf("vector of %d positions came back as %d in %d frames", len(vector), len(back), len(parts))
	}
	if _, err := Decompress(Compress(make([]byte, MaxPolicyText+1))); err == nil {
		t.Error("a payload that grows over the limit is taken")
	}
	if _, err := ParseWants(make([]byte, (MaxWants+1)*(16+record.VersionSize+32))); err == nil {
		t.Error("too many wants are taken")
	}
	if _, err := ParseAnswers([]byte{byte(record.Here), 0}); err == nil {
		t.Error("an answer without its entry is taken")
	}
	if _, err := ParseHello((&Hello{Name: "a b"}).Encode()); err == nil {
		t.Error("a name with a blank is taken")
	}
}

// TestParcelWriterSplits: all entries arrive, in frames within the limit, and the block comes where the store put it. For agents
// that take no entries before their block it comes first, and is repeated in each frame.
func TestParcelWriterSplits(t *testing.T) {
	entries := make([][]byte, 40)
	for i := range entries {
		entries[i] = bytes.Repeat([]byte{byte(i)}, record.MaxInlineValue+100)
	}
	block := bytes.Repeat([]byte{1}, record.MaxBlock)
	small := record.Parcel{Block: []byte{2}, Entries: [][]byte{{3}, {4}}}
	sent := []record.Parcel{small, {Entries: entries[:20], More: true}, {Block: block, Entries: entries[20:30], More: true}, {Entries: entries[30:]}, small}
	for _, early := range []bool{true, false} {
		var b bytes.Buffer
		f := NewConn(pipe{&b, &b}, nil)
		w := ParcelWriter{Send: func(raw []byte) error { return f.Write(FrameParcels, Compress(raw)) }, Early: early}
		for _, p := range sent {
			if err := w.Add(p); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		var blocks, order []byte // first bytes
		for _, p := range parcelsOf(t, f) {
			for _, e := range p.Entries {
				order = append(order, e[0])
			}
			switch {
			case len(p.Block) == 0:
				if !early {
					t.Error("entries come without their block")
				}
			case early || len(blocks) == 0 || blocks[len(blocks)-1] != p.Block[0]:
				blocks = append(blocks, p.Block[0])
				if early && p.Block[0] == 1 && len(order) != 2+30 {
					t.Errorf("the large block comes after %d entries", len(order))
				}
			}
		}
		want := []byte{3, 4}
		for i := range entries {
			want = append(want, byte(i))
		}
		if !bytes.Equal(blocks, []byte{2, 1, 2}) || !bytes.Equal(order, append(want, 3, 4)) {
			t.Errorf("early %v: blocks %v and entries %v", early, blocks, order)
		}
	}
}

// parcelsOf reads all frames that were written.
func parcelsOf(t *testing.T, f *Conn) (all []record.Parcel) {
	t.Helper()
	for {
		_, payload, err := f.Read(time.Second)
		if err == io.EOF {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		raw, err := Decompress(payload)
		if err != nil {
			t.Fatal(err)
		}
		parcels, err := ParseParcels(raw)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, parcels...)
	}
}

// TestProgressAnswer: answers are read as they were written, and text of a peer cannot control a terminal.
func TestProgressAnswer(t *testing.T) {
	p := progress.Progress{Fault: holdup.Fault("a\x1b[2Jb\xff"), Of: []progress.Reached{
		{Stage: progress.StageMirrored, Shown: record.Version{HLC: 7, Index: 3}}, {Stage: progress.StageStored, Unmirrored: true},
	}}
	got, err := ParseProgress(EncodeProgress(p), 2)
	if err != nil || got.Fault.String() != "a?[2Jb?" || got.Of[0] != p.Of[0] || got.Of[1] != p.Of[1] {
		t.Errorf("%+v, %v", got, err)
	}
	for _, b := range [][]byte{nil, EncodeProgress(p)[:20], append(EncodeProgress(p), 0), append([]byte{0, 4}, make([]byte, 2*42+1)...)} {
		if _, err := ParseProgress(b, 2); err == nil {
			t.Errorf("%x is read", b)
		}
	}
}
