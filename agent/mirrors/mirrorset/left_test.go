package mirrorset

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/internal/record"
	"syncagent/p2p"
)

func TestHostThatLeavesTellsTheMembersWhoseCensusCountsIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFarBalancer(t)
		b.connect(0, 1)
		b.hubNames(1, 2)
		var told atomic.Int64
		o := Options{Store: b.silence.store, Peers: func() []p2p.PeerStatus { return nil }}
		o.Ask = func(_ context.Context, member record.PublicKey, q *apiv1.HostQuestion) (*apiv1.HostAnswer, error) {
			if member != b.hosts[2].key || q.GetLeft() == nil {
				t.Error("it tells a member that is connected or off")
			}
			told.Add(1)
			return nil, nil
		}
		set := &Set{o: o, silence: b.silence, waves: gates.New(gates.Options{Log: quiet(), Peers: o.Peers, Ask: o.Ask}, "")}
		go set.waves.Run(t.Context())
		synctest.Wait()
		set.SayLeft(t.Context())
		if got := told.Load(); got != 1 {
			t.Errorf("told %d times at first", got)
		}
		time.Sleep(leftKept - time.Second)
		if got := told.Load(); got != 2 {
			t.Errorf("told %d times before the first message is forgotten", got)
		}
	})
}
