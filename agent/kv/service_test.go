package kv_test

import (
	"context"
	"testing"
	"time"

	"syncagent/agent/fake"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/internal/record"
)

// newService returns a service with a fake store, and a context in which the agent itself calls.
func newService(t *testing.T, network record.NetworkID) (*kv.Service, *fake.Store, context.Context) {
	store := fake.NewStore()
	s := kv.New(t.Context(), kv.Options{Store: store, Self: store.Self, Network: network, Now: time.Now})
	return s, store, access.WithCaller(t.Context(), access.AsAgent("agent"))
}
