package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrShort is wrapped where the bytes end before the format does.
var ErrShort = errors.New("too few bytes")

// Reader reads fields from the front of its bytes, and shares their memory. The first fault sticks, and says at which byte
// it was found; what is read after it is zero. All formats of this program are read by it, as other agents sent most of them:
// every length has a limit, and every number one form.
type Reader struct {
	Left []byte // not read yet
	Err  error  // the first fault
	kind error  // which it wraps
	size int    // of all bytes
}

// NewReader returns a Reader of b whose faults wrap kind.
func NewReader(b []byte, kind error) Reader { return Reader{Left: b, kind: kind, size: len(b)} }

// Fail notes a fault, unless there is one already. Arguments of %w can be found in it.
func (r *Reader) Fail(format string, args ...any) {
	if r.Err == nil {
		r.Err = fmt.Errorf("%w: byte %d: %w", r.kind, r.size-len(r.Left), fmt.Errorf(format, args...))
	}
}

// Bytes returns the next n bytes.
func (r *Reader) Bytes(n int) []byte {
	if r.Err != nil {
		return nil
	}
	if n < 0 || n > len(r.Left) {
		r.Fail("%w: want %d, have %d", ErrShort, n, len(r.Left))
		return nil
	}
	v := r.Left[:n:n]
	r.Left = r.Left[n:]
	return v
}

// U8 returns the next byte.
func (r *Reader) U8() byte {
	if b := r.Bytes(1); b != nil {
		return b[0]
	}
	return 0
}

// U16 returns the next two bytes as a number; the first is the highest, as in all that follow.
func (r *Reader) U16() uint16 {
	if b := r.Bytes(2); b != nil {
		return be.Uint16(b)
	}
	return 0
}

// U32 is U16 for four bytes.
func (r *Reader) U32() uint32 {
	if b := r.Bytes(4); b != nil {
		return be.Uint32(b)
	}
	return 0
}

// U64 is U16 for eight bytes.
func (r *Reader) U64() uint64 {
	if b := r.Bytes(8); b != nil {
		return be.Uint64(b)
	}
	return 0
}

// Array returns a hash or a key.
func (r *Reader) Array() (v [32]byte) {
	copy(v[:], r.Bytes(len(v)))
	return v
}

// Uvarint returns a number of at most limit that stands in its shortest form.
func (r *Reader) Uvarint(limit uint64) uint64 {
	if r.Err != nil {
		return 0
	}
	v, n := binary.Uvarint(r.Left)
	switch {
	case n <= 0:
		r.Fail("bad varint")
	case n > 1 && r.Left[n-1] == 0:
		r.Fail("varint is not minimal")
	case v > limit:
		r.Fail("%d is over the limit of %d", v, limit)
	default:
		r.Left = r.Left[n:]
		return v
	}
	return 0
}

// Blob returns as many bytes as the number before them says, at most limit.
func (r *Reader) Blob(limit int) []byte { return r.Bytes(int(r.Uvarint(uint64(limit)))) }

// Magic reads the bytes that begin a format.
func (r *Reader) Magic(m string) {
	if b := r.Bytes(len(m)); b != nil && string(b) != m {
		r.Fail("magic %q, want %q", b, m)
	}
}

// End returns the first fault, or an error if bytes are left.
func (r *Reader) End() error {
	if len(r.Left) > 0 {
		r.Fail("%d trailing bytes", len(r.Left))
	}
	return r.Err
}
