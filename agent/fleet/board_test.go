package fleet_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p"
)

// movingNetwork has members that are connected, unless they are "relayed", "stopped" or "frozen".
type movingNetwork struct {
	fake.Network
	states sync.Map // by name
}

func (n *movingNetwork) is(name, state string) bool {
	now, _ := n.states.Load(name)
	return now == state
}

func (n *movingNetwork) Peers() (peers []*apiv1.Peer) {
	for name, id := range fake.SamplePeers {
		peers = append(peers, &apiv1.Peer{PeerId: id, Alias: name, Equal: true, Connected: !n.is(name, "stopped") && !n.is(name, "relayed")})
	}
	return peers
}

func (*movingNetwork) WithPatience(ctx context.Context, _ record.PublicKey, _ time.Duration) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

func (n *movingNetwork) Report(ctx context.Context, key record.PublicKey) ([]byte, error) {
	for name, id := range fake.SamplePeers {
		switch {
		case id != key.String():
		case n.is(name, "frozen"):
			pause.For(ctx, time.Minute)
			return nil, p2p.ErrNotConnected
		case n.is(name, "stopped"):
			pause.For(ctx, 2*time.Second) // the search for a relay
			return nil, p2p.ErrNotConnected
		}
	}
	return proto.Marshal(&apiv1.HostReport{Ready: true})
}

func TestBoardShowsNoAnswerThatHasCeasedToHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &movingNetwork{}
		n.states.Store("db1", "frozen")
		n.states.Store("db2", "relayed")
		board := newHost(t, n).NewBoard()
		expect := func(when, want string) {
			t.Helper()
			began := time.Now()
			var states []string
			for _, h := range board.Hosts(t.Context(), time.Second)[1:] {
				state := "?"
				if h.GetState() != apiv1.HostState_HOST_STATE_UNSPECIFIED {
					state = api.HostStateName(h.GetState())
				}
				states = append(states, h.GetName()+":"+state)
			}
			if got := strings.Join(states, " "); got != want || time.Since(began) > time.Second {
				t.Errorf("%s: %s after %v", when, got, time.Since(began))
			}
		}
		expect("at first", "db1:? db2:ok web2:ok")
		n.states.Store("web2", "stopped")
		expect("right after a stop", "db1:? db2:ok web2:?")
		time.Sleep(2 * time.Second)
		expect("after the search", "db1:? db2:ok web2:away")
		n.states.Store("web2", "runs")
		expect("right after a start", "db1:? db2:ok web2:ok")
		n.states.Store("db2", "stopped")
		time.Sleep(20 * time.Second)
		expect("after nobody has looked", "db1:? db2:? web2:ok")
	})
}
