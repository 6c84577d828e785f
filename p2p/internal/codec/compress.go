package codec

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

var (
	zEncoder = sync.OnceValue(newEncoder)
	zDecoder = sync.OnceValue(func() *zstd.Decoder {
		return must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(2), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(MaxPolicyText)))
	})
)

// Prepare makes the compressor and the decompressor, which are otherwise made at their first use. Their channels must not belong to
// the synctest bubble of the test that happens to send the first frame.
func Prepare() {
	zEncoder()
	zDecoder()
}

func newEncoder() *zstd.Encoder {
	e := must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2),
		zstd.WithWindowSize(256<<10), zstd.WithLowerEncoderMem(true)))
	e.EncodeAll(nil, nil) // this makes its channel
	return e
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // constant options, checked by every test
	}
	return v
}

// Compress returns b as a zstd frame.
func Compress(b []byte) []byte { return AppendCompressed(nil, b) }

// AppendCompressed appends a zstd frame of b. Values that do not shrink are stored as they are: compressing them anyway takes a
// tenth of the time of a large sync.
func AppendCompressed(to, b []byte) []byte {
	if len(b) >= SmallPayload && !shrinks(b) {
		return appendStored(to, b)
	}
	return zEncoder().EncodeAll(b, to)
}

// shrinks looks at four pieces of b: a block in front of the values, which are text, is mostly hashes.
func shrinks(b []byte) bool {
	const piece = 4 << 10
	sample := make([]byte, 0, 4*piece)
	for i := range 4 {
		from := i * (len(b) - piece) / 3
		sample = append(sample, b[from:from+piece]...)
	}
	return len(zEncoder().EncodeAll(sample, nil)) < len(sample)*15/16
}

// appendStored adds b as a zstd frame of blocks that are not compressed (RFC 8878, section 3.1.1).
func appendStored(to, b []byte) []byte {
	const (
		magic     = 0xfd2fb528
		sized     = 0xa0      // the length of b follows in four bytes, and is the size of the window
		blockSize = 128 << 10 // at most
	)
	le := binary.LittleEndian
	out := slices.Grow(to, len(b)+len(b)/blockSize*3+16)
	out = le.AppendUint32(append(le.AppendUint32(out, magic), sized), uint32(len(b)))
	for len(b) > 0 {
		n := min(len(b), blockSize)
		head := uint32(n) << 3
		if n == len(b) {
			head |= 1 // the last block
		}
		out = append(append(out, byte(head), byte(head>>8), byte(head>>16)), b[:n]...)
		b = b[n:]
	}
	return out
}

// Decompress unpacks a zstd frame. It returns at most MaxPolicyText bytes, whatever the frame claims.
func Decompress(b []byte) ([]byte, error) {
	v, err := zDecoder().DecodeAll(b, nil)
	if err != nil {
		return nil, Invalidf("compressed payload: %v", err)
	}
	return v, nil
}
