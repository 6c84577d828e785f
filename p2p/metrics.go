package p2p

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"syncagent/internal/record"
	"syncagent/p2p/limits"
)

// counters are the node's metrics. They are safe for concurrent use.
type counters struct {
	received atomic.Int64 // bytes of frames and messages
	garbage  prometheus.Counter
	dropped  prometheus.Counter
	entries  prometheus.Counter
	chunks   prometheus.Counter
	limited  *prometheus.CounterVec
	syncs    *prometheus.CounterVec
	blocks   *prometheus.CounterVec
}

func newCounters() *counters {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: "syncagent", Name: name, Help: help})
	}
	vec := func(name, help, label string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "syncagent", Name: name, Help: help}, []string{label})
	}
	c := &counters{
		garbage: counter("peer_garbage_total", "Malformed messages and frames from peers."),
		dropped: counter("publish_dropped_total", "Own blocks and pushes dropped because a queue was full; a sync delivers them later."),
		entries: counter("entries_fetched_total", "Entries fetched from peers."),
		chunks:  counter("chunks_fetched_total", "Chunks of large values fetched from peers."),
		syncs:   vec("syncs_total", "Syncs with a peer that this agent started.", "result"),
		limited: vec("limited_total", "Times that a limit slowed a peer down, dropped its message, ended its stream or delayed its block.", "limit"),
		blocks:  vec("blocks_received_total", "New blocks from peers.", "road"),
	}
	for _, name := range limits.Names() {
		c.limited.WithLabelValues(name) // shown from the start
	}
	return c
}

// register registers the metrics. Connected returns the number of connected members.
func (c *counters) register(r prometheus.Registerer, connected func() float64) {
	r.MustRegister(c.garbage, c.dropped, c.entries, c.chunks, c.syncs, c.limited, c.blocks)
	register := promauto.With(r)
	register.NewGaugeFunc(prometheus.GaugeOpts{Namespace: "syncagent", Name: "peers_connected",
		Help: "Members connected now."}, connected)
	register.NewCounterFunc(prometheus.CounterOpts{Namespace: "syncagent", Name: "peer_received_bytes_total",
		Help: "Bytes of frames and gossip messages from peers."}, func() float64 { return float64(c.received.Load()) })
}

// registerPartition registers the name of this host's part. One job of Prometheus may have several networks, so a label tells them apart.
func registerPartition(r prometheus.Registerer, network record.NetworkID, p *partition) {
	promauto.With(r).NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "syncagent", Name: "partition", ConstLabels: prometheus.Labels{"network_id": network.String()},
		Help: "A number that is equal on all hosts that reach each other, directly or through others.",
	}, func() float64 { return float64(p.current().Key) })
}
