package gates

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/wave"
)

func TestFirstFillAsksFewHostsThroughRelays(t *testing.T) {
	hosts := make([]p2p.PeerStatus, 100)
	for i := range hosts {
		hosts[i] = p2p.PeerStatus{Peer: record.PublicKey{byte(i)}, Connected: i == 40 || i == 99} // the last one takes changes first
	}
	near := func(context.Context, []record.PublicKey) []record.PublicKey { return []record.PublicKey{{30}, {98}} }
	network := &waveNetwork{Near: near}
	rounds := network.fillRounds(t.Context(), hosts)
	if want := []p2p.PeerStatus{hosts[40], hosts[30], hosts[0]}; !slices.Equal(rounds[0], want) {
		t.Errorf("first round: %v", rounds[0])
	}
	if asked := slices.Concat(rounds...); len(asked) != len(hosts) {
		t.Errorf("%d hosts are asked in the end", len(asked))
	}
}

func TestFirstFillAsksNoMoreHostsThanNeededWhileTheyAreSlow(t *testing.T) {
	for answering, want := range map[int64]int64{1: fillWitnesses, 0: 100} {
		synctest.Test(t, func(t *testing.T) {
			store := mirrortest.LoneStore(t)
			var asked atomic.Int64
			o := Options{Store: staging.Store{Store: store}, Log: quiet()}
			o.Peers = func() []p2p.PeerStatus {
				return slices.Repeat([]p2p.PeerStatus{{Peer: record.KeyOf(mirrortest.Key("alone")), Member: true}}, 100)
			}
			o.Ask = func(ctx context.Context, _ record.PublicKey, _ *apiv1.HostQuestion) (*apiv1.HostAnswer, error) {
				if asked.Add(1) <= answering {
					return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Fill{Fill: &apiv1.FillAnswer{Kind: apiv1.FillAnswer_KIND_WORKS}}}, nil
				}
				<-ctx.Done()
				return nil, ctx.Err()
			}
			gate := New(o, filepath.Join(t.TempDir(), "waves")).NewGate("", state.WaveSettings{Steps: wave.Steps{"1", "all"}})
			_, known, err := gate.running(t.Context(), []string{"/app"}, nil, roleOf(gate.Tests, ""), nil)
			if err != nil || known != (answering > 0) || asked.Load() != want {
				t.Errorf("%d hosts answer: %d were asked, known is %t, error %v", answering, asked.Load(), known, err)
			}
		})
	}
}
