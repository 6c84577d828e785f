package server

import (
	"context"
	"fmt"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/internal/record"
	"syncagent/p2p"
)

// readingNetwork calls reading while it compares.
type readingNetwork struct {
	fake.Network
	reading func(read func(there bool, entries int))
}

func (n *readingNetwork) Compare(_ context.Context, _ record.PublicKey, read func(bool, int)) (p2p.Comparison, error) {
	n.reading(read)
	return p2p.Comparison{}, nil
}

// TestProgress holds that a comparison counts each side's pass from 0 for as long as it runs, apart from other work.
func TestProgress(t *testing.T) {
	n := &readingNetwork{}
	s := startServerWith(t, func(o *Options) { o.Peers = n })
	if _, err := s.client.KV.Put(t.Context(), put("/a", "v")); err != nil {
		t.Fatal(err)
	}
	expect := func(peer, want string) {
		r, err := s.client.Work.Progress(t.Context(), connect.NewRequest(&apiv1.ProgressRequest{PeerId: peer}))
		if err != nil {
			t.Error(err)
			return
		}
		if got := fmt.Sprintf("%s: %d/%d %s", r.Msg.GetDoing(), r.Msg.GetDone(), r.Msg.GetTotal(), r.Msg.GetUnit()); got != want {
			t.Errorf("progress of %q is %q, want %q", peer, got, want)
		}
	}
	const nothing = ": 0/0 "
	peer := fake.SamplePeers["web2"]
	n.reading = func(read func(bool, int)) {
		read(false, 1)
		expect(peer, "reading this host: 1/1 values")
		read(true, 2)
		read(true, 3)
		expect(peer, "reading the peer: 5/0 values")
		expect("another", nothing)
		expect("", "dropping: 3/7 blocks")
	}
	if _, err := s.client.Agent.Compare(t.Context(), connect.NewRequest(&apiv1.CompareRequest{PeerId: peer})); err != nil {
		t.Fatal(err)
	}
	expect(peer, nothing)
}
