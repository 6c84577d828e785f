package addrbook

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
	envelope "github.com/libp2p/go-libp2p/core/record"
	ma "github.com/multiformats/go-multiaddr"
)

// TestUpgradedHostSaysThatItFollowsHandovers: earlier releases sign and read the plain record of libp2p.
func TestUpgradedHostSaysThatItFollowsHandovers(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, id := newIdentity(t)
	addrs := []ma.Multiaddr{ma.StringCast("/ip4/10.0.0.1/tcp/1")}
	env, err := envelope.Seal(&peer.PeerRecord{PeerID: id, Addrs: addrs, Seq: 1}, key)
	check(err)
	earlier, err := env.Marshal()
	check(err)
	b, err := Open("")
	check(err)
	_, _, err = b.add(earlier)
	check(err)
	if r, _ := b.Get(id); r.FollowsHandovers {
		t.Error("the record of an earlier release says that it follows handovers")
	}

	_, err = b.SignOwn(key, id, addrs, nil)
	check(err)
	r, _ := b.Get(id)
	if !r.FollowsHandovers {
		t.Error("after the upgrade, the record does not say that the host follows handovers")
	}
	var plain peer.PeerRecord
	if _, err := envelope.ConsumeTypedEnvelope(r.Signed, &plain); err != nil || !sameAddrs(plain.Addrs, addrs) {
		t.Errorf("an earlier release reads %v, %v", plain.Addrs, err)
	}
}
