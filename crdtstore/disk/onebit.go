package disk

import (
	"bytes"
	"hash/crc32"

	"github.com/dgraph-io/badger/v4/y"
)

// withoutFlip returns a copy of data that has this checksum and differs in one bit, or nil if there is none. Other damage can look like
// one bit by chance, so the result is only rubble: what is taken from it has to prove itself.
//
// A CRC is linear: a flipped bit changes it by a value that depends only on the bit's distance from the end.
func withoutFlip(data []byte, checksum uint32) []byte {
	found := crc32.Checksum(data, y.CastagnoliCrcTable) ^ checksum
	change := uint32(1)
	for bit := 8*len(data) - 1; bit >= 0; bit-- {
		change = change>>1 ^ change&1*crc32.Castagnoli
		if change == found {
			mended := bytes.Clone(data)
			mended[bit/8] ^= 1 << (bit % 8)
			return mended
		}
	}
	return nil
}

// addMended adds to the rubble what damaged bytes were, if one flipped bit explains their checksum.
func (d *Damage) addMended(data []byte, checksum uint32) {
	if mended := withoutFlip(data, checksum); mended != nil {
		d.Rubble = append(d.Rubble, mended)
	}
}
