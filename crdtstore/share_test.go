package crdtstore

import (
	"fmt"
	"testing"

	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/record"
)

// A peer that brings many blocks holds up neither one that brings few nor the writes of this host: all get a share of the
// next turn.
func TestManyBlocksHoldNobodyUp(t *testing.T) {
	t.Parallel()
	const many, turnShare = 200, 4
	n := newTestNet(t, 1)
	b, c := n.start("b", nil), n.start("c", nil)
	policy := n.openPolicy()
	for _, nd := range []*node{b, c} {
		nd.apply(policy)
	}
	for i := range many {
		b.put(fmt.Sprint("/b/", i), "v")
	}
	c.put("/c", "v")
	s := n.openByHand("a")
	p, err := s.checkPolicy(policy)
	if err != nil {
		t.Fatal(err)
	}
	turn := func() {
		t.Helper()
		if err := s.loop.Step(); err != nil {
			t.Fatal(err)
		}
	}
	s.loop.Add(apply.PolicyTask(p))
	turn()
	bring := func(from *node) *apply.Ingest {
		t.Helper()
		req := &apply.Ingest{From: from.self, Done: make(chan apply.Ingested, 1)}
		err := from.Missing(t.Context(), nil, s.self, func(p record.Parcel) error {
			checked, _, invalid, err := s.check(from.self, []record.Parcel{p})
			req.Parcels = append(req.Parcels, checked...)
			if err == nil {
				err = invalid
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return req
	}
	large, small := bring(b), bring(c)
	s.loop.Add(large)
	s.loop.Add(small)
	for i := range 2 {
		write, err := s.loop.NewWrite([]Op{{Path: "/a", Value: []byte("v")}})
		if err != nil {
			t.Fatal(err)
		}
		s.loop.Add(write)
		turn()
		if len(write.Done) == 0 {
			t.Errorf("turn %d left the write of this host behind", i)
		}
	}
	writes := int64(2)
	taken := func() int64 { return s.Stats().Blocks - writes - 2 } // of the large request: not the genesis block, nor that of c
	if len(small.Done) == 0 {
		t.Error("the small request still waits after two turns")
	}
	if taken() == 0 || len(large.Done) > 0 {
		t.Errorf("%d of %d blocks of the large request were taken", taken(), many)
	}
	// A client that comes again at once does not find the store busy with all the rest.
	before := taken()
	turn()
	if taken() > before+turnShare {
		t.Errorf("the turn after a write of this host took %d blocks", taken()-before)
	}
	write, err := s.loop.NewWrite([]Op{{Path: "/a", Value: []byte("w")}})
	if err != nil {
		t.Fatal(err)
	}
	s.loop.Add(write)
	before = taken()
	turn()
	writes++
	if len(write.Done) == 0 || taken() > before+turnShare {
		t.Errorf("the write has %d answers after a turn that took %d blocks beside it", len(write.Done), taken()-before)
	}
	for range many / turnShare {
		turn()
	}
	if r := <-large.Done; r.Err != nil || r.New != many {
		t.Errorf("the large request: %+v", r)
	}
}
