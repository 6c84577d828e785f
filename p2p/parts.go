package p2p

import (
	"context"
	"log/slog"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	"github.com/prometheus/client_golang/prometheus"

	"syncagent/internal/record"
	"syncagent/internal/sys/logburst"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/dial"
	"syncagent/p2p/internal/flow"
	"syncagent/p2p/internal/nethost"
	"syncagent/p2p/limits"
)

// assemble makes a node and its parts, and hands each part what it needs. A part knows only parts that are made before it.
func assemble(o Options, links int, me identity) (*Node, error) {
	announced, err := parseAnnounce(o.Announce)
	if err != nil {
		return nil, err
	}
	secure, err := noise.New(protoRelay, me.key, nil)
	if err != nil {
		return nil, err
	}
	book, err := addrbook.Open(o.PeersFile)
	if err != nil {
		o.Log.Warn("known peers not read, they will be learned again", "err", err)
	}
	stats, replica := newCounters(), &lateReplica{}
	log := slog.New(namingHandler{o.Log.Handler(), replica})
	lines, events := newLogLimiter(log), peerEvents{logburst.New(o.Log), replica}
	life, sessions, routes, waiting := &lifetime{}, newSessionTable(), newRouteTable(), newWaitingHosts()
	n := &Node{
		me: me, connections: o.Connections, replica: replica, alarm: o.Alarm, log: log, events: events,
		life: life, sessions: sessions, routes: routes, relayed: newRelayedTable(), waiting: waiting, book: book, stats: stats,
		limits: limits.New(o.PeerBytes, func(name string) { stats.limited.WithLabelValues(name).Inc() }),
		joins:  make(chan chan<- bool), rolesChanged: pause.NewSignal(), removing: map[peer.ID]bool{},
	}
	n.stages = stages{own: o.FirstSync, sessions: sessions, replica: replica, wakeSyncer: pause.NewSignal(), log: log}
	n.askerClocks = newAskerClocks()
	n.rush = &rush{replica: replica, book: book}

	// The connections.
	n.gate = newGater(me, replica, n.limits, waiting, lines)
	n.handshaker = &handshaker{me: me, tcp: o.tcp(), life: life, gate: n.gate, sessions: sessions, waiting: waiting,
		firstSync: o.FirstSync, replica: replica}
	var libp2pMetrics prometheus.Registerer
	if o.Libp2pMetrics {
		libp2pMetrics = o.Registerer
	}
	knocker, quicOptions := o.quic()
	n.host, err = nethost.New(me.key, n.gate, me.version, libp2pMetrics, o.tcp(), quicOptions, n.handshaker.asMember)
	if err != nil {
		return nil, err
	}
	n.gate.connsTo = n.host.Network().ConnsToPeer
	n.dialer, err = dial.New(dial.Options{
		Host: n.host, Key: me.key, TCP: o.tcp(), Knocker: knocker, Gate: n.gate, Book: book, Connections: o.Connections, Links: links,
		Log: log, Unreachable: events.unreachable, MayProbe: n.gate.mayProbe, Rush: n.rush.lasts,
		Members: func() int { return replica.Rights().MemberCount() },
	})
	if err != nil {
		_ = n.host.Close()
		return nil, err
	}
	n.closePeer = peerCloser(n.host.Network(), log)
	n.watch = &watch{loaded: n.isLoaded, self: me.id, sessions: sessions, closePeer: n.closePeer, acknowledges: acknowledger(n.host.Network())}
	n.partition = &partition{own: codec.LowestOf(me.public), sessions: sessions, wake: pause.NewSignal()}
	n.runs = &runs{own: newRunID(), sessions: sessions, net: n.host.Network(), replica: replica, seen: map[record.PublicKey][]*sighting{}}
	n.departures = &departures{at: map[record.PublicKey]time.Time{}}
	n.meter = &meter{limits: n.limits, gate: n.gate, stats: stats, log: log, lines: lines, closePeer: n.closePeer}
	n.addrs = &addrExchange{me: me, configured: announced, net: n.host.Network(), book: book, sessions: sessions,
		replica: replica, rush: n.rush, wakeDialer: n.dialer.Wake, log: log, unsaved: pause.NewSignal()}
	n.streams = &streams{me: me, net: n.host.Network(), secure: secure, routes: routes, relayed: n.relayed, gate: n.gate, meter: n.meter,
		addrs: n.addrs, stages: n.stages, replica: replica, events: events}
	n.copyGuard = &copyGuard{self: me.public, peersFile: o.PeersFile, book: book, here: n.addrs.detected, dialer: n.dialer,
		alarm: o.Alarm, log: log, resumed: pause.NewSignal()}
	n.onDemand = &onDemand{self: me.public, connections: o.Connections, sessions: sessions, book: book, dialer: n.dialer, rush: n.rush,
		host: n.host, replica: replica, until: map[record.PublicKey]time.Time{}}
	n.admission = &admission{self: me.public, handshaker: n.handshaker, gate: n.gate, sessions: sessions, dialer: n.dialer,
		rush: n.rush, isPartial: n.onDemand.isPartial, book: book, replica: replica, alarm: o.Alarm, log: log}
	n.founder = &founder{self: me.public, stages: n.stages, admission: n.admission, gate: n.gate, sessions: sessions,
		handshaker: n.handshaker, waiting: waiting, dialer: n.dialer, net: n.host.Network(), log: log, bar: o.FoundingBar, wake: pause.NewSignal()}

	// The work on them.
	open, seen, syncs := n.streams.open, newSeenBlocks(), new(flow.Lane)
	n.policies = &policyExchange{self: me.public, open: open, limits: n.limits, replica: replica, log: log, lines: lines,
		exchanging: make(limits.Semaphore, 1)}
	n.spares = &spares{self: me.id, sessions: sessions, dialer: n.dialer, book: book, isPartial: n.onDemand.isPartial, closePeer: n.closePeer}
	dialer := n.dialer
	dialFailure := func(id peer.ID) string { return whyAbsent(sessions, dialer, id) }
	n.querier = &querier{self: me.public, sessions: sessions, routes: routes, relayed: n.relayed, open: open, dialFailure: dialFailure,
		book: book, onDemand: n.onDemand, departures: n.departures, life: life, meter: n.meter, replica: replica}
	n.rollCall = &rollCall{sessions: sessions, relayed: n.relayed, onDemand: n.onDemand, loaded: n.isLoaded, querier: n.querier,
		bootstrap: n.gate.Bootstrap, calls: map[record.PublicKey]*call{}}
	n.answerer = &answerer{progress: o.Progress, holds: o.Holds, listing: o.Listing, report: o.Report, answer: o.Answer,
		network: me.network, meter: n.meter, replica: replica, comparing: make(chan struct{}, 1)}
	n.syncer = &syncer{sessions: sessions, open: open, race: n.querier.race, lane: syncs, seen: seen, gate: n.gate,
		meter: n.meter, replica: replica, stats: stats, alarm: o.Alarm, log: log,
		rush: n.rush, isPartial: n.onDemand.isPartial, stages: n.stages, wake: n.stages.wakeSyncer, past: newPastDigests()}
	n.broadcaster = &broadcaster{me: me, connections: o.Connections, sessions: sessions, open: open,
		echoesWithin: n.querier.echoesWithin, syncer: n.syncer, seen: seen, gate: n.gate, meter: n.meter, replica: replica,
		onDemand: n.onDemand, stats: stats, log: log, outbox: newMailbox[record.Outgoing](maxOutbox, maxOutboxBytes)}
	n.fetcher = &fetcher{sessions: sessions, open: open, race: n.querier.race, syncs: syncs, meter: n.meter, replica: replica,
		stats: stats, log: log, wake: pause.NewSignal(), chunkPeers: make(limits.Semaphore, chunkPeers)}
	return n, nil
}

// newSeekers returns the seekers of missing values. There are two, so that small values never wait behind
// large ones.
func (n *Node) newSeekers(r Replica) []*seeker {
	entries := seeker{holders: r.EntryHolders, fetch: n.fetcher.askForEntries, searchFor: n.querier.searchFor,
		routes: n.routes, sessions: n.sessions, dialer: n.dialer, connections: n.connections, log: n.log}
	chunks, askForChunks := entries, n.fetcher.askForChunks
	chunks.holders = r.ChunkHolders
	chunks.fetch = func(ctx context.Context, s *session) (bool, error) { return false, askForChunks(ctx, s) }
	return []*seeker{&entries, &chunks}
}
