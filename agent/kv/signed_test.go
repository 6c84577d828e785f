package kv_test

import (
	"fmt"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/kv"
	"syncagent/internal/record"
)

func TestRelay(t *testing.T) {
	network := record.NetworkID{7}
	s, store, ctx := newService(t, network)
	clock, err := s.Clock(ctx, connect.NewRequest(&apiv1.ClockRequest{Paths: []string{"/a"}}))
	if err != nil || clock.Msg.GetNetwork() != network.String() {
		t.Fatalf("clock: %v, %v", clock, err)
	}
	hlc, err := record.ParseHLC(clock.Msg.GetHlc())
	if err != nil {
		t.Fatal(err)
	}
	request := func(path string, sign bool) *apiv1.RelayRequest {
		e := &record.Entry{Kind: record.KindPut, Path: path}
		w := &record.Write{Author: record.KeyOf(fake.ClientKey(1)), HLC: hlc, Slots: []record.Slot{{Entry: e.ID(), Tags: network.Tags(path)}}}
		if sign {
			w.Sign(fake.ClientKey(1), network)
		}
		return &apiv1.RelayRequest{Write: w.Append(nil), Entries: [][]byte{e.Encode()}}
	}
	r, err := s.Relay(ctx, connect.NewRequest(request("/a", true)))
	if err != nil || r.Msg.GetPaths() != 1 || len(store.Relayed) != 1 || store.Relayed[0].Author != record.KeyOf(fake.ClientKey(1)) {
		t.Fatalf("relay: %v, %v", r, err)
	}
	store.Fail = fmt.Errorf("%w: the signature does not fit", record.ErrFormat)
	for name, c := range map[string]struct {
		request *apiv1.RelayRequest
		code    api.Code
	}{
		"unsigned":         {request("/a", false), api.CodeBadRequest},
		"reserved":         {request("/.sys/a", true), api.CodeDenied},
		"garbage":          {&apiv1.RelayRequest{Write: []byte("x")}, api.CodeBadRequest},
		"garbage entry":    {&apiv1.RelayRequest{Write: request("/a", true).Write, Entries: [][]byte{{1}}}, api.CodeBadRequest},
		"the store's word": {request("/a", true), api.CodeBadRequest},
	} {
		_, err := s.Relay(ctx, connect.NewRequest(c.request))
		if e := kv.ErrorOf(err); e == nil || e.Code != c.code {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, paths := range [][]string{nil, {"/.sys/x"}, {"no path"}} {
		if _, err := s.Clock(ctx, connect.NewRequest(&apiv1.ClockRequest{Paths: paths})); err == nil {
			t.Errorf("a time for %q", paths)
		}
	}
	if len(store.Relayed) != 1 {
		t.Error("a bad write reached the store")
	}
}
