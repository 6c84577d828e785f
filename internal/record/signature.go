package record

import (
	"crypto/ed25519"

	"github.com/hdevalence/ed25519consensus"

	"syncagent/internal/record/wire"
)

// Replicas must agree on which signatures are valid, whatever checks them, one by one or many at once. RFC 8032 leaves
// that open and crypto/ed25519 promises nothing, so signatures are valid by the rules of ZIP 215.

// signature is one that a record carries.
type signature struct {
	by      PublicKey
	context string // says what is signed
	hash    [32]byte
	bytes   []byte
}

func (s *signature) valid(network NetworkID) bool {
	return s.by.Verify(s.context, network, s.hash, s.bytes)
}

// Verify checks an Ed25519 signature over context, then network, then hash. It is the one form of signature that
// records use: the context says what is signed, the network keeps signatures from being replayed elsewhere.
func (k PublicKey) Verify(context string, network NetworkID, hash [32]byte, sig []byte) bool {
	return len(sig) == ed25519.SignatureSize && k.Check() == nil &&
		ed25519consensus.Verify(k[:], wire.SignedBytes(context, network, hash), sig)
}

// Sign makes the signature that Verify checks.
func Sign(priv ed25519.PrivateKey, context string, network NetworkID, hash [32]byte) []byte {
	return wire.Sign(priv, context, network, hash)
}

// VerifyTogether reports whether Verify would succeed for all of the blocks. For many it takes half the time. If it fails it is
// not known for which.
//
// To check only the last block of a chain, which names those before it, would not do: a hostile member could make blocks that
// some replicas take and others refuse.
func VerifyTogether(network NetworkID, blocks []*Block) bool {
	batch := ed25519consensus.NewPreallocatedBatchVerifier(len(blocks))
	for _, b := range blocks {
		for _, s := range b.signatures(b.Links) {
			if s.by.Check() != nil {
				return false
			}
			batch.Add(s.by[:], wire.SignedBytes(s.context, network, s.hash), s.bytes)
		}
	}
	return len(blocks) == 0 || batch.Verify()
}
