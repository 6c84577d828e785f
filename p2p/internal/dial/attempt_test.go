package dial

import (
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/time/rate"
)

func TestQUICIsLeftAfterEachOutageButNotEndlessly(t *testing.T) {
	d, now := &Dialer{leftQUIC: map[peer.ID]*rate.Limiter{}}, time.Now()
	for i := range leaveBurst + 1 {
		now = now.Add(5 * time.Second)
		if got := d.mayLeaveQUIC("a", now); got != (i < leaveBurst) {
			t.Errorf("attempt %d in a row: %t", i, got)
		}
	}
	for outage := range 10 {
		now = now.Add(leaveEvery)
		if !d.mayLeaveQUIC("a", now) {
			t.Errorf("it stays with QUIC after outage %d", outage)
		}
	}
	if !d.mayLeaveQUIC("b", now.Add(time.Hour)) || len(d.leftQUIC) != 1 {
		t.Errorf("%d peers are remembered", len(d.leftQUIC))
	}
}
