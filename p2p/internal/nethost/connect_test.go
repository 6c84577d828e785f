package nethost

import (
	"context"
	"testing"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/p2p/host/peerstore/pstoremem"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"
)

// tidyingHost does in Connect what the library's host does. Just before the dial, it tidies up after an earlier connection as the
// library's identify service does.
type tidyingHost struct {
	host.Host
	peers peerstore.Peerstore
}

func (h tidyingHost) Peerstore() peerstore.Peerstore { return h.peers }

func (h tidyingHost) Connect(_ context.Context, to peer.AddrInfo) error {
	h.peers.AddAddrs(to.ID, to.Addrs, peerstore.TempAddrTTL)
	h.peers.UpdateAddrs(to.ID, peerstore.TempAddrTTL, 0)
	if len(h.peers.Addrs(to.ID)) == 0 {
		return swarm.ErrNoAddresses
	}
	return nil
}

func TestAttemptKeepsItsAddressesWhenAConnectionHasJustEnded(t *testing.T) {
	peers, err := pstoremem.NewPeerstore()
	if err != nil {
		t.Fatal(err)
	}
	defer peers.Close()
	addrs := []ma.Multiaddr{ma.StringCast("/ip4/192.0.2.1/tcp/7424")}
	if err := Connect(t.Context(), tidyingHost{peers: peers}, nil, "peer", addrs); err != nil {
		t.Error(err)
	}
}
