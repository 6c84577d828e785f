package codec

import (
	"crypto/sha256"
)

// The limits of an exchange of policies.
const (
	MaxHaves      = 1024           // hashes in a list
	MaxPolicyText = 1<<20 + 64<<10 // bytes of a text and its signature lines
)

// EncodeHaves returns the hashes of policy texts and then further hashes, the first MaxHaves of them.
func EncodeHaves(texts [][]byte, more ...[32]byte) []byte {
	hashes := make([][32]byte, 0, len(texts)+len(more))
	for _, t := range texts {
		hashes = append(hashes, sha256.Sum256(t))
	}
	return encodeList(append(hashes, more...), MaxHaves)
}

// ParseHaves parses what EncodeHaves returns.
func ParseHaves(b []byte) ([][32]byte, error) { return parseList[[32]byte](b, MaxHaves) }
