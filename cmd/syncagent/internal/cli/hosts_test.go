package cli

import (
	"strings"
	"testing"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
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

func TestFindPeerByALongName(t *testing.T) {
	t.Parallel()
	key, begin := record.PublicKey{1, 7}, strings.Repeat("node", 10)
	p := &apiv1.Peer{PeerId: key.String(), Name: begin + "1", Alias: acl.GuestAlias(begin+"1", key)}
	for word, want := range map[string]bool{begin + "1": true, p.GetAlias(): true, key.String(): true, begin + "2": false} {
		if _, err := FindPeer([]*apiv1.Peer{p}, word); (err == nil) != want {
			t.Errorf("%s: %v", word, err)
		}
	}
}
