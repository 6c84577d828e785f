package wire

import (
	"bytes"
	"crypto/sha256"
)

// A value that is private only because a private key was recognised in it may be read by the group of its file. Its entry says so by its
// salt, whose last bytes are a hash of the others. A release that does not know the mark sees only the mode, which keeps the group out.

// RandomSalt is the number of bytes of a marked salt that stay random. A wholly random salt has a mark once in 2^56 entries.
const RandomSalt = 9

func recognisedMark(salt *[16]byte) [sha256.Size]byte {
	return sha256.Sum256(append([]byte("syncagent recognised key\n"), salt[:RandomSalt]...))
}

// IsRecognised reports whether a salt has the mark.
func IsRecognised(salt *[16]byte) bool {
	mark := recognisedMark(salt)
	return bytes.HasPrefix(mark[:], salt[RandomSalt:])
}

// SetRecognised gives a random salt the mark, or takes it away.
func SetRecognised(salt *[16]byte, recognised bool) {
	switch {
	case recognised:
		mark := recognisedMark(salt)
		copy(salt[RandomSalt:], mark[:])
	case IsRecognised(salt):
		salt[len(salt)-1] ^= 1
	}
}
