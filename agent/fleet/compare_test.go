package fleet_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/kv"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p"
)

// otherNetwork is a peer that differs in a given way and answers how far it is.
type otherNetwork struct {
	fake.Network
	found   []p2p.Difference
	reached map[string]progress.Reached
	more    bool
	away    bool
}

func (n *otherNetwork) Compare(_ context.Context, _ record.PublicKey, _ func(bool, int)) (p2p.Comparison, error) {
	if n.away {
		return p2p.Comparison{}, errors.New("not connected")
	}
	return p2p.Comparison{SameBlocks: true, Settled: true, Here: 7, There: 8, Withheld: 2, Paths: n.found, More: n.more}, nil
}

func (n *otherNetwork) Follow(_ context.Context, _ record.PublicKey, of []progress.PathVersion, _ progress.Stage) (p progress.Progress, err error) {
	for _, q := range of {
		p.Of = append(p.Of, n.reached[q.Path])
	}
	return p, nil
}

// TestCompareSaysWhy holds what is reported for each kind of difference, and that the list is cut and the count is not.
func TestCompareSaysWhy(t *testing.T) {
	v := func(hlc int) record.Version { return record.Version{HLC: record.HLC(hlc)} }
	n := &otherNetwork{reached: map[string]progress.Reached{
		"/a": {}, "/b": {Stage: progress.StageStored, Shown: v(1)}, "/c": {Stage: progress.StageStored, Shown: v(9)},
	}}
	s := newHost(t, n)
	n.found = []p2p.Difference{
		{Path: "/a", Here: v(5)}, {Path: "/b", Here: v(5), There: v(1)}, {Path: "/c", Here: v(5), There: v(1)},
		{Path: "/d", There: v(5)}, {Path: "/e", Here: v(1), There: v(5)},
	}
	peer := fake.SamplePeers["web2"]
	compare := func(limit int32) (*apiv1.CompareResponse, error) {
		r, err := s.Compare(asAgent(t), connect.NewRequest(&apiv1.CompareRequest{PeerId: peer, Limit: limit}))
		if err != nil {
			return nil, err
		}
		return r.Msg, nil
	}
	r, err := compare(0)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, d := range r.GetPaths() {
		got = append(got, strings.ToLower(fmt.Sprint(d.GetPath(), " ", strings.TrimPrefix(d.GetKind().String(), "DIFFERENCE_KIND_"), " ",
			strings.TrimPrefix(d.GetReason().String(), "DIFFERENCE_REASON_"))))
	}
	want := []string{"/a missing_there not_arrived", "/b newer_here not_shown", "/c newer_here passed",
		"/d missing_here not_shown", "/e newer_there not_shown"} // the fake store holds every write
	if !slices.Equal(got, want) || r.GetDifferences() != 5 || r.GetHere() != 7 || r.GetWithheld() != 2 {
		t.Errorf("%v\n%v", got, r)
	}
	if r, err := compare(2); err != nil || len(r.GetPaths()) != 2 || r.GetDifferences() != 5 || r.GetMore() {
		t.Errorf("cut: %v, %v", r, err)
	}
	n.more = true
	if r, err := compare(0); err != nil || !r.GetMore() {
		t.Errorf("not all were counted: %v, %v", r, err)
	}
	if _, err := compare(-1); kv.ErrorOf(err).Code != api.CodeBadRequest {
		t.Errorf("a bad limit: %v", err)
	}
	n.away = true
	if _, err := compare(0); kv.ErrorOf(err).Code != api.CodeUnreachable {
		t.Errorf("away: %v", err)
	}
}
