package server

import (
	"context"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"syncagent/agent/fake"
	"syncagent/internal/record"
)

// sparseNetwork has one connected peer and one other, among too many members for connections to all.
type sparseNetwork struct {
	fake.Network
	small bool
}

func (n *sparseNetwork) Sparse() bool                               { return !n.small }
func (*sparseNetwork) DialRest(context.Context)                     {}
func (*sparseNetwork) Undialled(context.Context) []record.PublicKey { return nil }

func TestLagOfUnconnectedPeersIsAMetricOnlyInASmallNetwork(t *testing.T) {
	for small, want := range map[bool]int{true: 2, false: 1} {
		s := startServerWith(t, func(o *Options) { o.Peers = &sparseNetwork{small: small} })
		metrics := make(chan prometheus.Metric, 100)
		collector{s.service}.Collect(metrics)
		close(metrics)
		series := 0
		for m := range metrics {
			if strings.Contains(m.Desc().String(), "peer_lag_blocks") {
				series++
			}
		}
		if series != want {
			t.Errorf("small: %t: %d series, want %d", small, series, want)
		}
	}
}
