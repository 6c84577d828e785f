package kv_test

import (
	"context"
	"errors"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/internal/record"

	"syncagent/agent/server/access"
	"syncagent/crdtstore"
)

// Who leaves stops what went over the store for it, whether or not there was anything to tell.
func TestReadingEndsWithItsCaller(t *testing.T) {
	s, store, _ := newService(t, record.NetworkID{})
	if _, err := store.Write(t.Context(), []crdtstore.Op{{Path: "/a/1"}, {Path: "/b/2"}}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(access.WithCaller(t.Context(), &access.Caller{Name: "test", Rights: fake.OnlyBelow{Read: []string{"/b"}}}))
	count := connect.NewRequest(&apiv1.CountRequest{Prefix: "/"})
	if r, err := s.Count(ctx, count); err != nil || r.Msg.GetCount() != 1 {
		t.Errorf("%v, %v", r, err)
	}
	cancel()
	if _, err := s.Count(ctx, count); !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
}
