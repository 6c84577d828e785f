package dial

import (
	"bytes"
	"testing"

	"github.com/libp2p/go-libp2p/core/crypto"
)

// A host and its copy choose the same links, so these members see both. Other hosts choose others, which spreads the connections.
func TestRankFollowsFromTheKey(t *testing.T) {
	t.Parallel()
	rankBy := func(seed byte) [32]byte {
		key, _, err := crypto.GenerateEd25519Key(bytes.NewReader(bytes.Repeat([]byte{seed}, 32)))
		if err != nil {
			t.Fatal(err)
		}
		d, err := New(Options{Key: key})
		if err != nil {
			t.Fatal(err)
		}
		return d.rank("member")
	}
	original, copied, other := rankBy(1), rankBy(1), rankBy(2)
	if copied != original {
		t.Error("two hosts with one key rank a member differently")
	}
	if other == original {
		t.Error("hosts with different keys rank a member alike")
	}
}
