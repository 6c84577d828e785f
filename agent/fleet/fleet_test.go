package fleet_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/fake"
	"syncagent/agent/fleet"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
)

// host is an agent named test, with fakes behind it.
type host struct {
	*fleet.Querier
	own   fleet.Responder
	store *fake.Store
}

func newHost(t *testing.T, peers fleet.Peers) host {
	store := fake.NewStore()
	own := fleet.Responder{
		Self: store.Self, Store: store, Peers: peers, Mirrors: fake.NoMirrors{}, Alarms: alarm.New(slog.New(slog.DiscardHandler)),
		Serves: func() bool { return true }, URL: func() string { return "https://test:7426" },
	}
	values := kv.New(t.Context(), kv.Options{Store: store, Self: store.Self, Now: time.Now})
	return host{fleet.NewQuerier(own, "test", "test", values), own, store}
}

// asAgent returns a context in which the agent itself calls.
func asAgent(t *testing.T) context.Context {
	return access.WithCaller(t.Context(), access.AsAgent("agent"))
}
