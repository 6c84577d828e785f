package dial

import (
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/time/rate"

	"syncagent/internal/peeraddr"
)

type listedGate struct {
	Gate
	targets []peeraddr.Target
}

func (g listedGate) Bootstrap() []peeraddr.Target { return g.targets }

func TestBootstrapIsSelfOnlyIfNobodyElseIsThere(t *testing.T) {
	a, b := peeraddr.Target{Text: "a:7424"}, peeraddr.Target{Text: "b:7424"}
	d := &Dialer{o: Options{Gate: listedGate{targets: []peeraddr.Target{a, b}}, Log: slog.New(slog.DiscardHandler)}, own: map[string]bool{}}
	for _, step := range []struct {
		what string
		r    result
		want bool
	}{
		{"b is not tried yet", result{of: attempt{Target: a}, self: true}, false},
		{"both are this host", result{of: attempt{Target: b}, self: true}, true},
		{"b leads to a silent host, too", result{of: attempt{Target: b}, self: true, err: io.EOF}, false},
		{"that host is gone", result{of: attempt{Target: b}, self: true}, true},
		{"another host answers at a", result{of: attempt{Target: a}, id: "other"}, false},
	} {
		d.report(step.r, false)
		if got := d.BootstrapIsSelf(); got != step.want {
			t.Errorf("%s: %t", step.what, got)
		}
	}
}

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
