package kv_test

import (
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// TestHistoryAndRestore holds what can be seen of a path's past, and what can be brought back.
func TestHistoryAndRestore(t *testing.T) {
	s, store, ctx := newService(t, record.NetworkID{})
	store.InForce = fake.Policy(1, "/p", "/nope")
	dropped := record.Version{HLC: 1}
	store.Events = append(store.Events, crdtstore.Event{Item: crdtstore.Item{Path: "/p", Version: dropped, Size: -1}})
	mode := uint32(0o600)
	ttl := &apiv1.PutRequest_Ttl{Ttl: durationpb.New(time.Hour)}
	first, err := s.Put(ctx, connect.NewRequest(&apiv1.PutRequest{Path: "/p", Value: []byte("one"), Mode: &mode, Expiry: ttl}))
	if err != nil {
		t.Fatal(err)
	}
	gone, err := s.Delete(ctx, connect.NewRequest(&apiv1.DeleteRequest{Path: "/p"}))
	if err != nil {
		t.Fatal(err)
	}

	h, err := s.History(ctx, connect.NewRequest(&apiv1.HistoryRequest{Path: "/p"}))
	if err != nil {
		t.Fatal(err)
	}
	e := h.Msg.GetEntries()
	if len(e) != 3 || !e[0].GetDeleted() || e[1].GetSize() != 3 || e[1].Value != nil || !e[2].GetDropped() || e[2].GetSize() != 0 {
		t.Errorf("history %v", e)
	}
	h, err = s.History(ctx, connect.NewRequest(&apiv1.HistoryRequest{Path: "/p", Version: first.Msg.GetVersion(), Values: true}))
	if err != nil || len(h.Msg.GetEntries()) != 1 || string(h.Msg.GetEntries()[0].GetValue()) != "one" || h.Msg.GetMore() {
		t.Errorf("one version: %v, %v", h, err)
	}
	h, err = s.History(ctx, connect.NewRequest(&apiv1.HistoryRequest{Path: "/p", Limit: 2}))
	if err != nil || len(h.Msg.GetEntries()) != 2 || !h.Msg.GetMore() {
		t.Errorf("two versions: %v, %v", h, err)
	}
	h, err = s.History(ctx, connect.NewRequest(&apiv1.HistoryRequest{Path: "/p", Before: e[1].GetVersion()}))
	if err != nil || len(h.Msg.GetEntries()) != 1 || !h.Msg.GetEntries()[0].GetDropped() {
		t.Errorf("the rest: %v, %v", h, err)
	}

	for _, tc := range []struct {
		version, ifVersion string
		path               string
		want               api.Code
	}{
		{gone.Msg.GetVersion(), "", "/p", api.CodeBadRequest},
		{dropped.String(), "", "/p", api.CodeNotFound},
		{record.Version{HLC: 99}.String(), "", "/p", api.CodeNotFound},
		{"", "", "/p", api.CodeBadRequest},
		{first.Msg.GetVersion(), first.Msg.GetVersion(), "/p", api.CodePrecondition},
		{first.Msg.GetVersion(), "", "/denied/p", api.CodeDenied},
		{first.Msg.GetVersion(), "", "/.sys/p", api.CodeDenied},
		{first.Msg.GetVersion(), "", "p", api.CodeBadPath},
	} {
		_, err := s.Restore(ctx, connect.NewRequest(&apiv1.RestoreRequest{Path: tc.path, Version: tc.version, IfVersion: tc.ifVersion}))
		if e := kv.ErrorOf(err); e == nil || e.Code != tc.want {
			t.Errorf("restore %s %s: %v, want %s", tc.path, tc.version, err, tc.want)
		}
	}
	for _, r := range []*apiv1.HistoryRequest{{Path: "/denied/p"}, {Path: "/nope"}, {Path: "/p", Limit: -1}, {Path: "/p", Limit: 1001}, {Path: "/p", Version: "x"}, {Path: "/p", Before: "x"}} {
		if _, err := s.History(ctx, connect.NewRequest(r)); err == nil {
			t.Errorf("history of %v: no error", r)
		}
	}

	if _, err := s.Restore(ctx, connect.NewRequest(&apiv1.RestoreRequest{Path: "/p", Version: first.Msg.GetVersion()})); err != nil {
		t.Fatal(err)
	}
	got, err := s.Get(ctx, connect.NewRequest(&apiv1.GetRequest{Path: "/p"}))
	if err != nil || string(got.Msg.GetEntry().GetValue()) != "one" || got.Msg.GetEntry().GetMode() != mode || got.Msg.GetEntry().GetExpires() == nil {
		t.Errorf("restored %v, %v", got, err)
	}
}
