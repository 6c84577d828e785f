package codec

import (
	"encoding/json/v2"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

// The limits and sizes of questions.
const (
	MaxPathVersions = 256 // in one question
	maxFault        = 300 // bytes, of each text in it
	flagUnmirrored  = 0x10
	Buckets         = 4096   // of a comparison
	BucketSize      = 4 + 16 // bytes
)

// AppendPathVersion appends a version and its path.
func AppendPathVersion(b []byte, p progress.PathVersion) []byte {
	return appendBlob(p.Version.Append(b), []byte(p.Path))
}

func pathVersionFrom(r *wire.Reader) progress.PathVersion {
	p := progress.PathVersion{Version: versionFrom(r), Path: string(r.Blob(record.MaxPath))}
	if r.Err == nil && record.CheckPath(p.Path) != nil {
		r.Fail("invalid path")
	}
	return p
}

// EncodeQuestion asks how far the receiver is with some versions. It may hold its answer until they have reached want.
func EncodeQuestion(want progress.Stage, of []progress.PathVersion) []byte {
	b := []byte{byte(want)}
	for _, p := range of {
		b = AppendPathVersion(b, p)
	}
	return b
}

// ParseQuestion parses a question about at most MaxPathVersions versions.
func ParseQuestion(b []byte) (want progress.Stage, of []progress.PathVersion, err error) {
	r := newReader(b)
	want = progress.Stage(r.U8())
	if want > progress.StageTriggered {
		r.Fail("unknown stage %d", want)
	}
	of, err = readAll(r, MaxPathVersions, pathVersionFrom)
	return want, of, err
}

// EncodeProgress returns the payload of a FrameProgressed: an empty sentence, the versions, and the fault as JSON if there is one.
// Long texts in the fault are cut.
func EncodeProgress(p progress.Progress) []byte {
	b := appendReached(appendBlob(nil, nil), p.Of)
	if p.Fault.IsZero() {
		return b
	}
	fault, _ := json.Marshal(p.Fault.Cleaned(faultText)) // its strings are valid UTF-8
	return append(b, fault...)
}

// faultText returns one text of a fault as a terminal may show it.
func faultText(text string) string { return Visible([]byte(text[:min(len(text), maxFault)])) }

func appendReached(b []byte, all []progress.Reached) []byte {
	for _, r := range all {
		flags := byte(r.Stage)
		if r.Unmirrored {
			flags |= flagUnmirrored
		}
		b = r.Shown.Append(append(b, flags))
	}
	return b
}

// ParseProgress parses the answer to a question about count versions. It skips the fields of a fault that it does not know.
func ParseProgress(b []byte, count int) (p progress.Progress, err error) {
	r := newReader(b)
	p.Fault = faultV010(r.Blob(maxFault))
	for range count {
		flags := r.U8()
		if flags&^flagUnmirrored > byte(progress.StageTriggered) {
			r.Fail("unknown flags %#x", flags)
		}
		p.Of = append(p.Of, progress.Reached{Stage: progress.Stage(flags &^ flagUnmirrored), Unmirrored: flags&flagUnmirrored != 0, Shown: versionFrom(&r)})
	}
	if r.Err == nil && len(r.Left) > 0 {
		if json.Unmarshal(r.Bytes(len(r.Left)), &p.Fault) != nil {
			r.Fail("invalid fault")
		}
		p.Fault = p.Fault.Cleaned(faultText)
	}
	return p, r.End()
}

// Bucket is the number of some entries and a sum over their versions.
type Bucket struct {
	Count uint32
	Sum   [16]byte
}

// Summary is the first step of a comparison: the entries that the sender shows and the receiver may read, summed up by bucket.
type Summary struct {
	Note ShownNote
	Of   [Buckets]Bucket
}

// Encode returns the payload, compressed.
func (b *Summary) Encode() []byte {
	out := b.Note.Encode()
	for i := range b.Of {
		out = append(be.AppendUint32(out, b.Of[i].Count), b.Of[i].Sum[:]...)
	}
	return Compress(out)
}

// ParseSummary parses what Summary.Encode returns.
func ParseSummary(payload []byte) (*Summary, error) {
	raw, err := Decompress(payload)
	if err != nil {
		return nil, err
	}
	if len(raw) < Buckets*BucketSize {
		return nil, Invalidf("buckets of %d bytes", len(raw))
	}
	split := len(raw) - Buckets*BucketSize
	b := &Summary{}
	b.Note, err = ParseShownNote(raw[:split])
	if err != nil {
		return nil, err
	}
	r := newReader(raw[split:])
	for i := range b.Of {
		b.Of[i].Count = r.U32()
		copy(b.Of[i].Sum[:], r.Bytes(16))
	}
	return b, r.End()
}

// ParseListed parses the second step of a comparison: compressed paths and versions.
func ParseListed(payload []byte) ([]progress.PathVersion, error) {
	raw, err := Decompress(payload)
	if err != nil {
		return nil, err
	}
	return readAll(newReader(raw), len(raw), pathVersionFrom)
}

// EncodeKeys joins as many identities as fit into a frame.
func EncodeKeys(keys []record.PublicKey) []byte { return encodeList(keys, MaxFrame/32) }

// ParseKeys parses what EncodeKeys returns.
func ParseKeys(b []byte) ([]record.PublicKey, error) {
	return parseList[record.PublicKey](b, MaxFrame/32)
}

// EchoSize is the payload of an echo. It is more than a jumbo frame, and less than a new connection sends without waiting for an
// acknowledgement.
const EchoSize = 12 << 10

// Padding returns EchoSize bytes that mean nothing.
func Padding() []byte { return make([]byte, EchoSize) }
