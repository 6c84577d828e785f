package schema

import (
	"crypto/sha256"
	"math/bits"

	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

// DigestTerm is what one visible entry adds to the view digest.
func DigestTerm(path string, v record.Version, entry record.ID) [32]byte {
	b := make([]byte, 0, wire.OnStack)
	b = be.AppendUint16(b, uint16(len(path)))
	b = append(b, path...)
	b = v.Append(b)
	return sha256.Sum256(append(b, entry[:]...))
}

// AddDigest returns the sum of two 256 bit big-endian numbers.
func AddDigest(a, b [32]byte) (sum [32]byte) { return eachWord(a, b, bits.Add64) }

// SubDigest returns their difference.
func SubDigest(a, b [32]byte) (diff [32]byte) { return eachWord(a, b, bits.Sub64) }

func eachWord(a, b [32]byte, calculate func(x, y, carry uint64) (result, carryOut uint64)) (out [32]byte) {
	var word, carry uint64
	for i := 24; i >= 0; i -= 8 {
		word, carry = calculate(be.Uint64(a[i:]), be.Uint64(b[i:]), carry)
		be.PutUint64(out[i:], word)
	}
	return out
}
