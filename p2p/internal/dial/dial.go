// Package dial keeps a host connected. It dials forever and with full jitter, by one policy, which docs/design-network.md states as a table.
// wanted.go says whom to dial, pace.go how fast, and outage.go by which transports; plan.go joins them and keeps the back-off of each peer.
// attempt.go makes one attempt, with knock.go if the peer seems to be off. unproven.go makes attempts rare that have never succeeded.
//
// The goroutines are Run and one for each attempt. Run, Connect, ConnectAt, FindPeer and Resolve block on the network; nothing else does.
//
// A network is *partial* if it has too many members to dial them all. A host then dials a few *links*, which its key selects, and
// *stand-ins* while it has fewer connections than that: most members may be dead, as invited hosts are for weeks after their end. In any
// network it dials its *lost* members, whose last connection was not given up by agreement. Retired hosts are not dialled here:
// admission.absentLoop of package p2p looks for them.
//
// TCP is dialled first, and QUIC where TCP does not pass. A host that accepts a connection may be busy: it has 15
// seconds for the handshake. The lookup of a name has 30 seconds of its own.
package dial

import (
	"cmp"
	"context"
	"crypto/sha256"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"golang.org/x/time/rate"

	"syncagent/internal/peeraddr"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/nethost"
)

const (
	lookEvery   = time.Second      // at the connections
	listEvery   = 10 * time.Second // the members, also without Wake
	maxFailures = 4096             // peers whose last error is kept
	sameOutage  = time.Minute      // between the first failures of two peers
	staleAfter  = time.Minute      // the failure of a member that is not dialled any more
)

// Gate says whom the host may dial.
type Gate interface {
	Paused() bool
	IsMember(peer.ID) bool
	Bootstrap() []peeraddr.Target
	// Pin notes who answered at a bootstrap address without a peer ID.
	Pin(addr string, id peer.ID)
	// RefusingSince returns since when a peer hangs up on this host, or zero if it does not.
	RefusingSince(peer.ID) time.Time
}

// Options say how a Dialer is made. All but Knocker are required.
type Options struct {
	Host        host.Host
	Key         crypto.PrivKey
	TCP         nethost.TCP
	Knocker     *nethost.Knocker // of the host; nil: every attempt dials QUIC
	Gate        Gate
	Book        *addrbook.Book
	Connections int // with up to so many other members, all are dialled
	Links       int // members to stay connected to if there are more
	Log         *slog.Logger
	// Members returns how many members there are. A new host knows that before it has their addresses.
	Members func() int
	// Rush reports whether many hosts are joining at present.
	Rush func() bool
	// MayProbe reports whether bootstrap addresses without a peer ID are dialled at present.
	MayProbe func() bool
	// Unreachable is called once when a peer has failed to answer for a while. Its ID is empty if only the address is known.
	Unreachable func(id peer.ID, addr string, err error)
}

// Dialer dials for one host. It is safe for concurrent use, and takes no other lock while it holds its own.
type Dialer struct {
	Lookup nethost.Lookup // the system's resolver, except in tests

	o      Options
	secret [32]byte // for rank
	wake   pause.Signal
	took   stopwatch

	mu       sync.Mutex
	links    map[peer.ID]bool          // of the plan
	needed   map[peer.ID]int           // peers that callers wait for, and how many do
	failures map[peer.ID]failure       // why peers could not be reached
	leftQUIC map[peer.ID]*rate.Limiter // see mayLeaveQUIC
	own      map[string]bool           // bootstrap addresses that led to this host alone at the last attempt
	outcomes map[string]string         // by bootstrap address: why nobody answered the last attempt, or "" if a host did
}

// failure is why a peer could not be reached at the last attempt, and when the first such attempt ended.
type failure struct {
	cause string
	since time.Time
}

// New returns a Dialer that does not run yet.
func New(o Options) (*Dialer, error) {
	raw, err := o.Key.Raw()
	if err != nil {
		return nil, err
	}
	return &Dialer{
		Lookup: net.DefaultResolver.LookupIP,
		o:      o, secret: sha256.Sum256(append([]byte("syncagent rank of peers"), raw...)), wake: pause.NewSignal(),
		needed: map[peer.ID]int{}, failures: map[peer.ID]failure{}, leftQUIC: map[peer.ID]*rate.Limiter{}, own: map[string]bool{},
		outcomes: map[string]string{}, links: map[peer.ID]bool{},
	}, nil
}

// Wake says that a peer may have to be dialled.
func (d *Dialer) Wake() { d.wake.Notify() }

// Busy reports whether the network is large, and new connections take long at present.
func (d *Dialer) Busy() bool {
	return d.took.load(false, time.Now()).busy && d.o.Members() > pacedAbove
}

// Run dials the peers that should be connected and are not, until ctx ends.
func (d *Dialer) Run(ctx context.Context) {
	p := newPlan(d.o.Connections, d.o.Links, d.o.Gate.RefusingSince)
	d.took.note(idleTakes, time.Now())
	results := make(chan result)
	var running sync.WaitGroup
	defer running.Wait()
	relist := pause.Beat(listEvery)
	d.Wake()
	for next := lookEvery; ; {
		select {
		case <-ctx.Done():
			return
		case r := <-results:
			isNews := p.end(r, time.Now())
			if r.there {
				break
			}
			if r.err == nil && p.isPartial() {
				d.forgetOutage(r.id)
			}
			d.report(r, isNews)
		case <-d.wake:
			d.list(p)
		case <-relist:
			relist = pause.Beat(listEvery)
			d.list(p)
			d.forgetStale(p)
		case <-time.After(next):
		}
		if d.o.Gate.Paused() {
			next = lookEvery
			continue
		}
		bootstrap := d.o.Gate.Bootstrap()
		if len(bootstrap) > 0 && !d.o.MayProbe() {
			bootstrap = slices.DeleteFunc(bootstrap, func(t peeraddr.Target) bool { return t.ID == "" })
		}
		connected := d.connected()
		select {
		case <-d.wake: // the plan may not know yet why a connection has ended
			d.list(p)
		default:
		}
		d.noteCallers(p)
		p.load = d.took.load(d.o.Rush(), time.Now())
		p.others = d.o.Members() - 1
		var due []attempt
		due, next = p.begin(bootstrap, connected, time.Now())
		next = min(next, pause.ToBeat(lookEvery))
		for _, a := range due {
			d.logAttempt(ctx, a, p.pace(a.turn, len(connected)))
			running.Go(func() {
				select {
				case results <- d.try(ctx, a):
				case <-ctx.Done():
				}
			})
		}
	}
}

// logAttempt says why an attempt begins now. Only Run calls it, which owns the state of the attempt.
func (d *Dialer) logAttempt(ctx context.Context, a attempt, pace string) {
	if !d.o.Log.Enabled(ctx, slog.LevelDebug) {
		return
	}
	var paused time.Duration
	if !a.state.last.IsZero() {
		paused = a.state.began.Sub(a.state.last).Round(time.Millisecond)
	}
	d.o.Log.Debug("dialling", "addr", cmp.Or(a.Text, a.ID.String()), "why", string(a.why), "pace", pace, "knock", a.knocks,
		"failures", a.state.fails, "refused", !d.o.Gate.RefusingSince(a.Peer()).IsZero(), "unproven", a.rare, "paused", paused)
}

// list tells the plan which other members the book has. Each that connects brings its record.
func (d *Dialer) list(p *plan) {
	d.mu.Lock()
	needed := maps.Clone(d.needed)
	d.mu.Unlock()
	members := make([]member, 0, d.o.Book.Len())
	own, _ := d.o.Book.Get(d.o.Host.ID())
	for id, r := range d.o.Book.All() {
		if id != d.o.Host.ID() && d.o.Gate.IsMember(id) {
			members = append(members, member{id: id, addrs: r.Addrs, rank: d.rank(id), met: r.Met, needed: needed[id] > 0,
				witness: r.Witness, younger: r.Time().After(own.Time()), proof: proofOf(r)})
		}
	}
	p.others = d.o.Members() - 1
	p.setMembers(members)
	d.noteLinks(p)
}

func proofOf(r addrbook.Record) proof {
	switch {
	case r.ReachedAt == "":
		return neverMet
	case r.Proven():
		return proven
	}
	return metElsewhere
}

// rank orders members at random. The order is the same after a restart, so a host returns to its neighbours. It depends on the
// private key, so nobody can make keys that this host prefers.
func (d *Dialer) rank(id peer.ID) [32]byte {
	return sha256.Sum256(slices.Concat(d.secret[:], []byte(id)))
}

func (d *Dialer) connected() map[peer.ID]bool {
	peers := d.o.Host.Network().Peers()
	set := make(map[peer.ID]bool, len(peers))
	for _, id := range peers {
		set[id] = true
	}
	return set
}

// noteCallers tells the plan of a partial network which side has made each connection.
func (d *Dialer) noteCallers(p *plan) {
	if !p.isPartial() {
		return
	}
	conns := d.o.Host.Network().Conns()
	for _, c := range conns {
		p.callers[c.RemotePeer()] = true
	}
	for _, c := range conns { // a pair may have one of each
		if c.Stat().Direction == network.DirOutbound {
			delete(p.callers, c.RemotePeer())
		}
	}
}

// report logs the result of an attempt, and remembers why a peer could not be reached, until it can.
func (d *Dialer) report(r result, isNews bool) {
	switch {
	case r.self:
		d.o.Log.Debug("bootstrap address is our own", "addr", r.of.Text)
	case r.err != nil && isNews:
		d.o.Unreachable(r.of.Peer(), r.of.Text, r.err)
	case r.err != nil:
		d.o.Log.Debug("peer not reachable", "addr", r.of.Text, "err", r.err)
	}
	id := cmp.Or(r.id, r.of.Found)
	reached := r.err == nil || id != "" && d.isConnected(id)
	d.mu.Lock()
	defer d.mu.Unlock()
	if r.of.Addr != nil {
		d.outcomes[r.of.Text] = ""
		if answered := reached || r.of.ID == "" && r.id != ""; !answered {
			d.outcomes[r.of.Text] = cmp.Or(nethost.Cause(r.err), "no answer in time")
		}
	}
	delete(d.own, r.of.Text)
	if r.self && r.err == nil {
		d.own[r.of.Text] = true
	}
	if id == "" || reached || len(d.failures) >= maxFailures && d.failures[id].cause == "" {
		delete(d.failures, id)
		return
	}
	d.failures[id] = failure{cause: cmp.Or(nethost.Cause(r.err), "no answer in time"), since: cmp.Or(d.failures[id].since, time.Now())}
}

// forgetOutage forgets the failures that began with or after that of a peer which has just answered. A cut may have ended, and it may
// be long before the others are dialled again.
func (d *Dialer) forgetOutage(id peer.ID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if ended, ok := d.failures[id]; ok {
		maps.DeleteFunc(d.failures, func(_ peer.ID, f failure) bool { return ended.since.Sub(f.since) < sameOutage })
	}
}

// forgetStale forgets the failures of members that the plan has stopped dialling. One that returns would not dial this host either.
func (d *Dialer) forgetStale(p *plan) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.failures, func(id peer.ID, _ failure) bool {
		st := p.states[string(id)]
		return p.isPartial() && st != nil && time.Since(st.wanted) > staleAfter
	})
}

// BootstrapIsSelf reports whether all bootstrap addresses have turned out to lead to this host and no other.
func (d *Dialer) BootstrapIsSelf() bool {
	targets := d.o.Gate.Bootstrap()
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(targets, func(t peeraddr.Target) bool { return !d.own[t.Text] })
}

// HasTried reports whether an attempt at a bootstrap address has ended.
func (d *Dialer) HasTried(t peeraddr.Target) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, tried := d.outcomes[t.Text]
	return tried
}

// Unanswered returns a line for each bootstrap address at which no host has answered the last attempt.
func (d *Dialer) Unanswered() (lines []string) {
	attempts := slices.DeleteFunc(groupByPeer(d.o.Gate.Bootstrap()), func(a attempt) bool { return d.isConnected(a.Peer()) })
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range attempts {
		switch cause, tried := d.outcomes[a.Text]; {
		case !tried:
			lines = append(lines, "bootstrap address "+a.Text+" has not answered yet")
		case cause != "":
			lines = append(lines, "bootstrap address "+a.Text+" does not answer: "+cause)
		}
	}
	return lines
}

// ConnectedAt returns the connected peer that has an IP address and port, or "". If the peer has dialled this host, the port is from its
// record, and the connection has to come from that IP address: a record may name any.
func (d *Dialer) ConnectedAt(place string) peer.ID {
	isPlace := func(a ma.Multiaddr) bool { return placeOf(a) == place }
	ip, _, _ := net.SplitHostPort(place)
	for _, c := range d.o.Host.Network().Conns() {
		from := c.RemoteMultiaddr()
		r, _ := d.o.Book.Get(c.RemotePeer())
		if isPlace(from) || from[0].Value() == ip && slices.ContainsFunc(r.Addrs, isPlace) {
			return c.RemotePeer()
		}
	}
	return ""
}

// Failure returns why the last attempt to dial a peer failed, or "" if it did not.
func (d *Dialer) Failure(id peer.ID) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failures[id].cause
}

// Needs reports whether a caller of Need waits for a member.
func (d *Dialer) Needs(id peer.ID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.needed[id] > 0
}

// Need has a member dialled until release is called, even if there are too many members to dial them all.
func (d *Dialer) Need(id peer.ID) (release func()) {
	d.mu.Lock()
	d.needed[id]++
	if d.needed[id] == 1 {
		d.Wake()
	}
	d.mu.Unlock()
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.needed[id]--
		if d.needed[id] == 0 {
			delete(d.needed, id)
		}
	}
}
