package nethost

import (
	"fmt"
	"testing"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
)

// TestThousandMembersFit reserves what libp2p and yamux do for each member: a connection, and streams whose windows can grow.
func TestThousandMembersFit(t *testing.T) {
	const growing = 128 // the priority at which yamux asks for a larger window
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	resources, err := newResources()
	must(err)
	defer resources.Close()
	for i := range 1000 {
		id := peer.ID(fmt.Sprint(i))
		c, err := resources.OpenConnection(network.DirInbound, true, ma.StringCast(fmt.Sprintf("/ip4/10.0.%d.%d/tcp/7424", i/250, i%250)))
		must(err)
		must(c.SetPeer(id))
		for range 8 {
			s, err := resources.OpenStream(id, network.DirInbound)
			must(err)
			must(s.SetProtocol("/syncagent/sync/1"))
			must(c.PeerScope().ReserveMemory(streamWindow, growing))
		}
	}
}
