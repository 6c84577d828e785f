package signing

import (
	"bytes"
	"crypto/ed25519"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/internal/record"
)

func TestAgentCannotHaveItsOwnPolicySigned(t *testing.T) {
	key := func(b byte) ed25519.PrivateKey {
		return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{b}, ed25519.SeedSize))
	}
	first, mine, colleague, thief := key(1), key(2), key(3), key(4)
	genesis := record.Genesis{Admins: []record.PublicKey{record.KeyOf(first)}}
	id := genesis.ID()
	h, err := acl.Pin(id, genesis.Admins).HandOver([]record.PublicKey{record.KeyOf(mine), record.KeyOf(colleague)}, time.Now(), first)
	if err != nil {
		t.Fatal(err)
	}
	claimed := acl.Pin(id, append([]record.PublicKey{record.KeyOf(thief)}, h.To...))
	admin := Admin{Network: &Network{ID: id, Admins: claimed, genesis: &genesis}, Key: mine}
	for name, c := range map[string]struct {
		signer ed25519.PrivateKey
		good   bool
	}{"mine": {mine, true}, "a colleague's": {colleague, true}, "a replaced key's": {first, false}, "the agent's": {thief, false}} {
		base, err := acl.ParseSigned(acl.Sign(acl.WithHandovers(acl.SetHeader(nil, id, 1), []acl.Handover{h}), id, c.signer))
		if err != nil {
			t.Fatal(err)
		}
		if err := admin.CheckBase(base); (err == nil) != c.good {
			t.Errorf("%s: %v", name, err)
		}
	}
}
