package p2p

import (
	"testing"
	"time"

	"syncagent/internal/record"
)

func TestLag(t *testing.T) {
	a, b := record.PublicKey{1}, record.PublicKey{2}
	ours := []record.Position{{Origin: a, Incarnation: 1, Seq: 5}, {Origin: b, Incarnation: 1, Seq: 9}}
	theirs := []record.Position{{Origin: a, Incarnation: 1, Seq: 7}, {Origin: a, Incarnation: 2, Seq: 3}, {Origin: b, Incarnation: 1, Seq: 1}}
	if got := lag(ours, theirs); got != 5 {
		t.Errorf("lag %d, want 5", got)
	}
}

func TestPeerHasARoundTripBeforeItsFirstPing(t *testing.T) {
	const latency = 20 * time.Millisecond
	virtualWithLatency(t, latency, func(t *testing.T) {
		a, b := pair(t, nil)
		for _, host := range []*agent{a, b} {
			eventuallyIn(t, 10*latency, func() bool { return host.node.Peers()[0].RTT > 0 }, "the round trip is known")
			if rtt := host.node.Peers()[0].RTT; rtt < 2*latency || rtt > 3*latency {
				t.Errorf("the round trip takes %s, want about %s", rtt, 2*latency)
			}
		}
	})
}
