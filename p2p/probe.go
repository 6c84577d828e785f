package p2p

import (
	"context"
	"crypto/ed25519"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
	"syncagent/p2p/internal/nethost"
)

// Answering returns the agent that answers at host:port, by TCP or, if network is "udp", by QUIC. The key is of the asking agent.
func Answering(ctx context.Context, key ed25519.PrivateKey, network, to string) (record.PublicKey, error) {
	ctx, cancel := context.WithTimeout(ctx, nethost.DialTimeout)
	defer cancel()
	priv, err := crypto.UnmarshalEd25519PrivateKey(key)
	if err != nil {
		return record.PublicKey{}, err
	}
	var id peer.ID
	if network == "udp" {
		id, err = nethost.ProbeQUIC(ctx, priv, to)
	} else {
		id, _, err = nethost.TCP{}.Probe(ctx, priv, to)
	}
	if err != nil {
		return record.PublicKey{}, err
	}
	return record.PublicKeyOf(id)
}
