package cli

import (
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
)

// TestFindPeer holds how a peer can be named.
func TestFindPeer(t *testing.T) {
	id := func(n byte) string { return record.PublicKey{n, 7}.String() }
	peers := []*apiv1.Peer{{PeerId: id(1), Alias: "web1", Name: "web2"}, {PeerId: id(2), Alias: "web2"}, {PeerId: id(3), Name: "n"}, {PeerId: id(4), Name: "n"},
		{PeerId: id(5), Alias: id(2)}} // a name that older programs let a host have
	for word, want := range map[string]string{
		"web1": id(1), "web2": id(2), id(4): id(4), id(4)[40:]: id(4), id(2): id(2),
		"n": "", id(4)[50:]: "", "web3": "", id(9): "", "": "",
	} {
		p, err := FindPeer(peers, word)
		if p.GetPeerId() != want || (err == nil) != (want != "") {
			t.Errorf("%s: %s, %v", word, p.GetPeerId(), err)
		}
	}
}
