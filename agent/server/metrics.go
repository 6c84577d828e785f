package server

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"google.golang.org/protobuf/proto"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
)

// metrics counts what the API does. The collector reads the rest when metrics are asked for.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	watches  prometheus.Gauge
}

func newMetrics(r prometheus.Registerer) *metrics {
	register := promauto.With(r)
	return &metrics{
		requests: register.NewCounterVec(prometheus.CounterOpts{
			Name: "syncagent_api_requests_total", Help: "API requests answered, by method and code (ok or an error code).",
		}, []string{"method", "code"}),
		seconds: register.NewHistogramVec(prometheus.HistogramOpts{
			Name: "syncagent_api_seconds", Help: "Time to answer API requests, except streams.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10},
		}, []string{"method"}),
		watches: register.NewGauge(prometheus.GaugeOpts{Name: "syncagent_watches", Help: "Open watches."}),
	}
}

// collector reads the state of the agent when metrics are asked for.
type collector struct{ s *service }

// Describe sends nothing: which metrics there are depends on peers and mirrors (an unchecked collector).
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector. A new metric of the agent's state is one line here.
func (c collector) Collect(out chan<- prometheus.Metric) {
	metric := func(name, help string, value float64, label ...string) { // names and their values
		kind, labels := prometheus.GaugeValue, prometheus.Labels{}
		if strings.HasSuffix(name, "_total") {
			kind = prometheus.CounterValue
		}
		for pair := range slices.Chunk(label, 2) {
			labels[pair[0]] = pair[1]
		}
		out <- prometheus.MustNewConstMetric(prometheus.NewDesc("syncagent_"+name, help, nil, labels), kind, value)
	}
	s := c.s.status()
	digest, _ := strconv.ParseUint(s.GetViewDigest()[:12], 16, 64) // it is in hexadecimal digits
	metric("ready", "1 when the agent serves, 0 while it starts or stops.", asFloat(s.GetReady()))
	metric("keys", "Visible values.", float64(s.GetEntries()))
	metric("state_digest", "First 48 bits of the view digest: equal on agents with the same rights and content.", float64(digest))
	metric("blocks", "Blocks in the store.", float64(s.GetBlocks()))
	metric("heads", "Heads: one for each run of an agent, until it is compacted.", float64(s.GetHeads()))
	metric("blocks_pending", "Blocks that wait for an earlier block.", float64(s.GetPending()))
	metric("entries_missing", "Entries that this agent may read and lacks.", float64(s.GetMissingEntries()))
	metric("entries_withheld", "Entries that this agent may not read.", float64(s.GetWithheldEntries()))
	metric("store_free_bytes", "Free bytes on the disk of the store.", float64(s.GetDiskFree()))
	if used := s.GetDiskUsed(); used > 0 {
		metric("store_used_bytes", "Bytes that data_dir takes on its disk.", float64(used))
	}
	metric("policy_serial", "Serial of the policy in force, 0 for none.", float64(s.GetPolicySerial()))
	codes := map[string]bool{} // several mirrors can raise one code
	for _, a := range s.GetAlarms() {
		codes[a.GetCode()] = true
	}
	for code := range codes {
		metric("alarm", "1 while the alarm `code` is active.", 1, "code", code)
	}
	metric("peers_known", "Peers that this agent knows of.", float64(len(s.GetPeers())))
	sparse := c.s.Options.Peers.Sparse()
	for _, p := range s.GetPeers() {
		if sparse && !p.GetConnected() { // a series for each pair of hosts would be a million in a fleet of 1,000
			continue
		}
		metric("peer_lag_blocks", "Blocks that a peer has and this agent lacks, as far as it knows. Above 65 members, only for connected peers.", float64(p.GetLagBlocks()), "peer", p.GetPeerId())
		if p.ClockSkewMs != nil {
			metric("peer_clock_skew_seconds", "How far a peer's clock is ahead of this host's.", p.GetClockSkewMs()/1000, "peer", p.GetPeerId())
		}
	}
	for i, m := range s.GetMirrors() {
		metric("mirror_files", "Files of a mirror.", float64(m.GetFiles()), "mirror", publicName(m, i))
		metric("mirror_failing", "1 when a mirror has an error.", asFloat(m.GetLastError() != "" && m.GetState() != fleet.MirrorPaused), "mirror", publicName(m, i))
		for _, a := range s.GetAlarms() {
			if alarm.OfMirror(a, m) {
				metric("mirror_alarm", "1 while `mirror` has the alarm `code`.", 1, "mirror", publicName(m, i), "code", a.GetCode())
			}
		}
	}
	_, conflicts := c.s.Mirrors.Conflicts()
	metric("mirror_conflicts_total", "Changes in mode both that lost to one whose author had not seen them, as reported by this host.", float64(conflicts))
	var failing, pending float64
	for _, t := range s.GetTriggers() {
		failing += asFloat(t.GetLastExit() != 0)
		pending += asFloat(t.GetPending())
	}
	metric("trigger_runs_total", "Commands run by on_change and triggers since the agent started.", float64(c.s.Mirrors.TriggerRuns()))
	metric("triggers_failing", "Triggers whose last run failed.", failing)
	metric("triggers_pending", "Triggers that have not run for a change yet.", pending)
}

func asFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// answered counts and logs a request. The log names no values, and no paths but those of pathsToLog, so it has the text of an
// error only where nothing else tells the reason.
func (s *Server) answered(ctx context.Context, method string, paths []string, stream bool, err error, took time.Duration) {
	e, code := kv.ErrorOf(err), "ok"
	if e != nil {
		code = string(e.Code)
	}
	s.metrics.requests.WithLabelValues(method, code).Inc()
	if !stream {
		s.metrics.seconds.WithLabelValues(method).Observe(took.Seconds())
	}
	level := slog.LevelDebug
	if s.logRequests.Load() {
		level = slog.LevelInfo
	}
	if err == nil {
		if s.log.Enabled(ctx, level) {
			s.log.LogAttrs(ctx, level, "api request", requestAttrs(ctx, method, paths, took)...)
		}
		return
	}
	switch e.Code {
	case api.CodeInternal, api.CodeCorrupt, api.CodeDiskFull, api.CodeClock:
		level = slog.LevelError
	}
	attrs := append(requestAttrs(ctx, method, paths, took), slog.String("code", string(e.Code)))
	if e.Code == api.CodeInternal {
		attrs = append(attrs, slog.String("error", e.Message))
	}
	s.log.LogAttrs(ctx, level, "api request failed", attrs...)
}

// observer is the Connect interceptor that asks for the rule of a call, counts, logs, and translates errors.
type observer struct {
	s      *Server
	ruleOf func(connect.Spec) rule
}

func (o observer) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		start := time.Now()
		err := o.ruleOf(r.Spec())(access.CallerOf(ctx), o.s.service.Store.Policy())
		if err == nil {
			err = refuseUnknown(r.Any())
		}
		var response connect.AnyResponse
		if err == nil {
			response, err = next(ctx, r)
		}
		o.s.answered(ctx, methodOf(r.Spec()), o.s.pathsToLog(r.Any()), false, err, time.Since(start))
		if err != nil {
			return nil, toConnect(o.s.explain(ctx, err))
		}
		readingOf(ctx).note(methodOf(r.Spec()), response.Any())
		switch answer := response.Any().(type) {
		case *apiv1.GetResponse, *apiv1.ListResponse: // they are many, and have only text that the store has checked
		case proto.Message:
			api.RepairText(answer)
		}
		return response, nil
	}
}

func (o observer) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, c connect.StreamingHandlerConn) error {
		start := time.Now()
		err := o.ruleOf(c.Spec())(access.CallerOf(ctx), o.s.service.Store.Policy())
		stream := &notingPaths{StreamingHandlerConn: knownOnly{notingReads{c, readingOf(ctx)}}, pathsOf: o.s.pathsToLog}
		if err == nil {
			err = next(ctx, stream)
		}
		o.s.answered(ctx, methodOf(c.Spec()), stream.paths, true, err, time.Since(start))
		if err != nil {
			return toConnect(o.s.explain(ctx, err))
		}
		return nil
	}
}

// knownOnly is a stream that refuses messages with fields that this agent does not know.
type knownOnly struct{ connect.StreamingHandlerConn }

func (c knownOnly) Receive(message any) error {
	if err := c.StreamingHandlerConn.Receive(message); err != nil {
		return err
	}
	return refuseUnknown(message)
}

func (observer) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

func methodOf(spec connect.Spec) string { return strings.TrimPrefix(spec.Procedure, "/syncagent.v1.") }
