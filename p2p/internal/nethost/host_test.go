package nethost

import (
	"testing"
	"time"

	ma "github.com/multiformats/go-multiaddr"
)

// TestTCPIsDialledFirst holds that QUIC is for peers that TCP does not reach.
func TestTCPIsDialledFirst(t *testing.T) {
	byTCP, byQUIC := ma.StringCast("/ip4/192.0.2.1/tcp/7424"), ma.StringCast("/ip4/192.0.2.1/udp/7424/quic-v1")
	for _, c := range []struct{ addrs, want []ma.Multiaddr }{
		{[]ma.Multiaddr{byQUIC, byTCP}, []ma.Multiaddr{byTCP, byQUIC}},
		{[]ma.Multiaddr{byQUIC}, []ma.Multiaddr{byQUIC}},
	} {
		var last time.Duration
		for i, a := range tcpFirst(c.addrs) {
			if !a.Addr.Equal(c.want[i]) || (i == 0) != (a.Delay == 0) || a.Delay < last {
				t.Errorf("of %v, number %d is %s after %s", c.addrs, i, a.Addr, a.Delay)
			}
			last = a.Delay
		}
	}
}
