package mirrors

import (
	"slices"
	"testing"

	"syncagent/crdtstore/record"
	"syncagent/p2p"
)

func TestFirstFillAsksFewHostsThroughRelays(t *testing.T) {
	hosts := make([]p2p.PeerStatus, 100)
	for i := range hosts {
		hosts[i] = p2p.PeerStatus{Peer: record.PublicKey{byte(i)}, Connected: i == 40 || i == 99} // the last one takes changes first
	}
	rounds := fillRounds(hosts)
	if want := []p2p.PeerStatus{hosts[40], hosts[0], hosts[1]}; !slices.Equal(rounds[0], want) {
		t.Errorf("first round: %v", rounds[0])
	}
	if asked := slices.Concat(rounds...); len(asked) != len(hosts) {
		t.Errorf("%d hosts are asked in the end", len(asked))
	}
}
