package codec

import (
	"bytes"
	"encoding/binary"
	"runtime"

	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

// The sizes of frames and gossip messages.
const (
	TargetSize      = 384 << 10 // bytes of parcels or answers, before compression, after which a frame is sent
	FirstTargetSize = 24 << 10  // the same for the first frame of an answer; each next one may be twice as long
	maxEntryInWire  = record.MaxInlineValue + 4<<10
	NonceSize       = 8 // bytes at the start of a gossip message
)

// NewMessage returns the start of a gossip message, with room for size bytes of parcels.
func NewMessage(nonce uint64, size int) []byte {
	return be.AppendUint64(make([]byte, 0, NonceSize+size), nonce)
}

// AppendParcel appends a parcel. Its block may be missing.
func AppendParcel(b []byte, p record.Parcel) []byte {
	b = appendBlob(b, p.Block)
	b = binary.AppendUvarint(b, uint64(len(p.Entries)))
	for _, e := range p.Entries {
		b = appendBlob(b, e)
	}
	return b
}

// ParseParcels reads parcels to the end of b. They share memory with it.
func ParseParcels(b []byte) ([]record.Parcel, error) {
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

// ParcelWriter packs parcels into frames. The first frames are small, so that the receiver can begin while the sender reads the
// next ones from its store.
type ParcelWriter struct {
	Send  func(raw []byte) error // compresses a frame and sends it; its memory is reused
	Early bool                   // the receiver takes entries before their block; for others the block comes first, and is repeated
	of    record.Parcel          // for those: the last block, and entries that wait for theirs
	buf   []byte
	sent  int // frames
}

// Add writes a parcel, whose block may be reused afterwards. It blocks on the flow control of the stream.
func (w *ParcelWriter) Add(p record.Parcel) error {
	runtime.Gosched() // local reads and writes do not wait for all parcels
	if !w.Early {
		return w.addBehind(p)
	}
	for {
		n, size := fitting(p.Entries, 0)
		part := record.Parcel{Entries: p.Entries[:n]}
		p.Entries = p.Entries[n:]
		if len(p.Entries) == 0 && (n == 0 || size+len(p.Block) <= TargetSize) {
			part.Block, p.Block = p.Block, nil
			size += len(part.Block)
		}
		if err := w.put(part, size); err != nil || len(p.Entries)+len(p.Block) == 0 {
			return err
		}
	}
}

// addBehind writes entries behind their block, which is repeated in each frame.
func (w *ParcelWriter) addBehind(p record.Parcel) error {
	w.of.Entries = append(w.of.Entries, p.Entries...)
	if len(p.Block) > 0 {
		w.of.Block = bytes.Clone(p.Block)
	}
	for first := true; len(w.of.Block) > 0 && (first && len(p.Block) > 0 || len(w.of.Entries) > 0); first = false {
		n, size := fitting(w.of.Entries, len(w.of.Block))
		if err := w.put(record.Parcel{Block: w.of.Block, Entries: w.of.Entries[:n]}, size); err != nil {
			return err
		}
		w.of.Entries = w.of.Entries[n:]
	}
	if !p.More {
		w.of = record.Parcel{}
	}
	return nil
}

// fitting returns how many entries fit into a frame beside so many bytes, at least one, and the bytes of all.
func fitting(entries [][]byte, beside int) (n, size int) {
	size = beside + 16
	for n < len(entries) && (n == 0 || size+len(entries[n])+8 <= TargetSize) {
		size += len(entries[n]) + 8
		n++
	}
	return n, size
}

func (w *ParcelWriter) put(p record.Parcel, size int) error {
	if len(w.buf) > 0 && len(w.buf)+size > min(FirstTargetSize<<min(w.sent, 8), TargetSize) {
		if err := w.Flush(); err != nil {
			return err
		}
	}
	w.buf = AppendParcel(w.buf, p)
	return nil
}

// Flush sends the parcels that wait for a full frame.
func (w *ParcelWriter) Flush() error {
	if len(w.buf) == 0 {
		return nil
	}
	err := w.Send(w.buf)
	w.buf = w.buf[:0]
	w.sent++
	return err
}
