package wire

import (
	"bytes"
	"crypto/sha256"
)

// An entry has marks in its salt, whose last bytes are then a hash of the others. A release that does not know a mark sees a plain value.

// RandomSalt is the number of bytes of a marked salt that stay random. A wholly random salt has a given mark once in 2^56 entries.
const RandomSalt = 9

// Marks are what the salt says about a value.
type Marks struct {
	// Recognised says that the value is private only because a private key was recognised in it, so the group of its file may read it.
	Recognised bool
	// Reload says that mirrors take the value for a change even if they have its bytes already.
	Reload bool
}

// markContexts has the context string of each hash.
var markContexts = map[Marks]string{
	{Recognised: true}:               "syncagent recognised key\n",
	{Reload: true}:                   "syncagent reload\n",
	{Recognised: true, Reload: true}: "syncagent reload of a key\n",
}

func (m Marks) hash(salt *[16]byte) [sha256.Size]byte {
	text := append(make([]byte, 0, sha256.BlockSize), markContexts[m]...)
	return sha256.Sum256(append(text, salt[:RandomSalt]...))
}

// In reports whether a salt has exactly these marks. At least one must be set.
func (m Marks) In(salt *[16]byte) bool {
	hash := m.hash(salt)
	return bytes.HasPrefix(hash[:], salt[RandomSalt:])
}

// Set gives a random salt these marks, and takes others away.
func (m Marks) Set(salt *[16]byte) {
	if m != (Marks{}) {
		hash := m.hash(salt)
		copy(salt[RandomSalt:], hash[:])
		return
	}
	for other := range markContexts {
		if other.In(salt) {
			salt[len(salt)-1] ^= 1
			return
		}
	}
}
