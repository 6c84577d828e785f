package contents

import (
	"encoding/binary"
	"slices"
	"sync"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// FrameSize is the number of bytes before each entry of a segment: its size.
const FrameSize = 4

// maxFrame is more than any entry has: a larger size is damage.
const maxFrame = 4 << 20

// segmentBuffers spares a host that takes many large writes from clearing megabytes of memory for each.
var segmentBuffers = sync.Pool{New: func() any { return new([]byte) }}

// WriteSegment stores entries as a segment, durably. The caller must have pinned the file.
func WriteSegment(files *chunks.Store, number uint64, entries [][]byte) error {
	buffer := segmentBuffers.Get().(*[]byte)
	defer segmentBuffers.Put(buffer)
	size := 0
	for _, entry := range entries {
		size += FrameSize + len(entry)
	}
	data := slices.Grow((*buffer)[:0], size)
	for _, entry := range entries {
		data = append(binary.BigEndian.AppendUint32(data, uint32(len(entry))), entry...)
	}
	*buffer = data
	return files.Put(SegmentRef(number), data)
}

// Frames reads the entries of a segment in order. It reads large pieces, whose memory its entries share.
type Frames struct {
	Files *chunks.Store
	Ref   chunks.Ref
	at    int64  // in the file, behind piece
	piece []byte // what was read and not returned
	size  int    // of the last piece
}

const (
	firstPiece = 4 << 10
	lastPiece  = 512 << 10
)

// Read returns the entry of a slot if it lies in a segment and can be read. It reads more and more at a time as long as entries are
// asked for that lie behind each other.
func (f *Frames) Read(s *view.Slot) []byte {
	if f == nil || s.State != view.Elsewhere || s.At.Segment == 0 {
		return nil
	}
	from := int64(s.At.At) - FrameSize
	skip := from - (f.at - int64(len(f.piece)))
	if ref := SegmentRef(s.At.Segment); f.Ref != ref || skip < 0 || skip > int64(len(f.piece)) {
		*f = Frames{Files: f.Files, Ref: ref, at: from}
	} else {
		f.piece = f.piece[skip:]
	}
	data, err := f.Next()
	if err != nil || len(data) != int(s.At.Size) {
		return nil
	}
	return data
}

// Next returns the next entry, and an error at the end.
func (f *Frames) Next() ([]byte, error) {
	for {
		end, sized := FrameSize, len(f.piece) >= FrameSize
		if sized {
			size := binary.BigEndian.Uint32(f.piece)
			if size > maxFrame {
				return nil, disk.ErrCorrupt
			}
			end += int(size)
		}
		if sized && len(f.piece) >= end {
			data := f.piece[FrameSize:end:end]
			f.piece = f.piece[end:]
			return data, nil
		}
		f.size = min(max(2*f.size, firstPiece), lastPiece)
		piece := make([]byte, max(f.size, end))
		rest := copy(piece, f.piece)
		n, err := f.Files.ReadAt(f.Ref, piece[rest:], f.at)
		if n == 0 {
			return nil, err
		}
		f.piece, f.at = piece[:rest+n], f.at+int64(n)
	}
}

// Sequence reads entries that lie behind each other, as those of a large write do: to look up the slot of each costs more than to read it.
// Whatever goes wrong ends the sequence. Then the next slot is looked up, which finds out why.
type Sequence struct {
	Files   *chunks.Store
	Network record.NetworkID
	View    disk.View
	after   view.Place // of the entry before the sequence
	in      *Frames    // nil: not begun
}

// Next returns the entry after the last one if it belongs to this slot and is certain to be held. A slot can name the entry of
// another path, and the reader was only judged by the tags of the slot.
func (r *Sequence) Next(slot *record.Slot) []byte {
	if r.after.Segment == 0 {
		return nil
	}
	if r.in == nil {
		row, _, err := r.View.Get(schema.SegmentKey(r.after.Segment))
		g, bad := schema.DecodeSegment(row)
		if err != nil || bad != nil || g.Live < g.Size { // some were dropped, and must not come back
			r.after = view.Place{}
			return nil
		}
		r.in = &Frames{Files: r.Files, Ref: SegmentRef(r.after.Segment), at: int64(r.after.At + r.after.Size)}
	}
	data, err := r.in.Next()
	if err == nil {
		e, _, _ := (&record.Received{Raw: data}).As(slot.Entry)
		if e != nil && slot.Matches(r.Network, e.Path) && e.Expires == 0 { // otherwise its slot may have a stub
			return data
		}
	}
	r.after = view.Place{}
	return nil
}

// Restart makes the sequence continue behind an entry that was looked up.
func (r *Sequence) Restart(after view.Place) { r.after, r.in = after, nil }
