package fleet_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/fake"
	"syncagent/agent/fleet"
	"syncagent/agent/hostquestion"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/internal/record"
)

// host is an agent named test, with fakes behind it.
type host struct {
	*fleet.Querier
	own   fleet.Responder
	store *fake.Store
}

// askingPeers is a fake.Network, or a type that embeds one.
type askingPeers interface {
	fleet.Peers
	Ask(ctx context.Context, member record.PublicKey, question []byte) ([]byte, error)
}

func newHost(t *testing.T, peers askingPeers) host {
	store := fake.NewStore()
	own := fleet.Responder{
		Self: store.Self, Store: store, Peers: peers, Ask: hostquestion.Over(peers.Ask), Mirrors: fake.NoMirrors{}, Alarms: alarm.New(slog.New(slog.DiscardHandler)),
		Serves: func() bool { return true }, URL: func() string { return "https://test:7426" },
	}
	values := kv.New(t.Context(), kv.Options{Store: store, Self: store.Self, Now: time.Now})
	return host{fleet.NewQuerier(own, "test", "test", values), own, store}
}

// asAgent returns a context in which the agent itself calls.
func asAgent(t *testing.T) context.Context {
	return access.WithCaller(t.Context(), access.AsAgent("agent"))
}
