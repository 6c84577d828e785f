package p2p

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/internal/peeraddr"
	"syncagent/p2p/internal/nethost"
)

const (
	redialMin    = 200 * time.Millisecond
	redialMax    = 3 * time.Second
	redialReset  = 15 * time.Second // without an attempt, then the back-off starts anew
	selfRetry    = time.Minute      // an address that turned out to be our own only
	othersRetry  = 5 * time.Second  // one that leads to others, too, which did not answer
	maxPlaces    = 8                // IP addresses of a name that one attempt asks
	maxDialing   = 16
	refusedMin   = time.Second // between attempts at a peer that keeps hanging up
	refusedMax   = time.Minute
	deadAfter    = 5 // attempts without success, after which a peer is dialled by TCP, if it can be
	deadAnyway   = 8 // but each so many times by QUIC, too
	dialLookEach = time.Second
	dialForget   = 10 * time.Minute // without an attempt, then a peer is forgotten: it is connected, or a former member
)

// dialer keeps this host connected: it dials the bootstrap addresses and the members that are not connected, forever.
//
// Its goroutines are run, and one for each attempt. It takes no other lock while it holds mu.
type dialer struct {
	n      *Node
	wake   pause.Signal   // a peer may have to be dialled
	lookup nethost.Lookup // the system's resolver, except in tests

	mu       sync.Mutex
	needed   map[record.PublicKey]int // peers that callers wait for, and how many do
	failures map[peer.ID]string       // why peers could not be reached
	leftQUIC map[peer.ID]time.Time    // see preferTCP
}

func newDialer(n *Node) *dialer {
	return &dialer{
		n: n, wake: pause.NewSignal(), lookup: net.DefaultResolver.LookupIP,
		needed: map[record.PublicKey]int{}, failures: map[peer.ID]string{}, leftQUIC: map[peer.ID]time.Time{},
	}
}

// attempts is the state of all back-offs. dialer.run owns it; each attempt reports its outcome there.
type attempts struct {
	states map[string]*dialState // by bootstrap text or peer ID
	seed   maphash.Seed          // decides which members are dialled in a large network
	picked []record.PublicKey    // these, until the policy changes
	by     int64                 // how often it had changed then
	active int
}

// dialState is one address or peer that is or was not connected.
type dialState struct {
	busy    bool
	backoff time.Duration
	last    time.Time // end of the last attempt
	next    time.Time
	fails   int // attempts in a row without success
	warned  bool
}

// due returns when to dial next. A peer that has refused this host since some time, though it can be reached, is left alone for
// longer: one that admits the host after a minute is connected six seconds later.
func (st *dialState) due(refusing time.Time) time.Time {
	if refusing.IsZero() || st.fails > 0 {
		return st.next
	}
	return later(st.next, st.last.Add(min(max(st.last.Sub(refusing)/10, refusedMin), refusedMax)))
}

// dialResult is the outcome of an attempt.
type dialResult struct {
	of   candidate
	id   peer.ID
	self bool // only this agent answered
	err  error
}

// redialAfter returns the back-off: full jitter up to a bound that doubles from redialMin to redialMax. It never ends.
func redialAfter(bound time.Duration) (delay, next time.Duration) {
	return rand.N(bound) + time.Millisecond, min(bound*2, redialMax)
}

// run dials all peers that should be connected and are not.
func (d *dialer) run(ctx context.Context) {
	tried := &attempts{states: map[string]*dialState{}, seed: maphash.MakeSeed()}
	results := make(chan dialResult, maxDialing) // with room for all attempts, so that none waits
	var running sync.WaitGroup
	defer running.Wait()
	var next time.Duration // until the first back-off is over
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-results:
			d.noteDial(tried, r)
		case <-d.wake:
		case <-time.After(next):
		}
		next = dialLookEach
		for _, c := range d.wanted(tried) {
			wait := time.Until(c.due(d.n.gate.refusals(c.Peer()).refusing))
			switch {
			case c.busy:
			case wait > 0:
				next = min(next, wait)
			case tried.active < maxDialing:
				c.busy = true
				tried.active++
				running.Go(func() { results <- d.dial(ctx, c) })
			}
		}
	}
}

// candidate is a peer to dial now if its back-off is over.
type candidate struct {
	peeraddr.Target
	addrs []ma.Multiaddr
	*dialState
}

// wanted returns the peers that should be connected and are not, first the one whose last attempt is the longest ago.
func (d *dialer) wanted(tried *attempts) []candidate {
	if d.n.Paused() {
		return nil
	}
	d.mu.Lock()
	needed := slices.Collect(maps.Keys(d.needed))
	d.mu.Unlock()
	by := d.n.policies.changes.Load() // the hash of the policy would not do: an older text may revoke a member
	rights := d.n.replica.Rights()
	if tried.picked == nil || by != tried.by {
		tried.picked, tried.by = tried.pick(rights.Members(), d.n.self), by
	}
	members := slices.Clip(tried.picked)
	for _, k := range needed {
		if rights.Member(k) && !slices.Contains(members, k) {
			members = append(members, k)
		}
	}
	maps.DeleteFunc(tried.states, func(_ string, st *dialState) bool { return !st.busy && time.Since(st.last) > dialForget })
	var out []candidate
	for _, t := range d.n.gate.bootstrap() {
		// All addresses of a peer are dialled in one attempt, in which TCP goes first.
		if i := slices.IndexFunc(out, func(c candidate) bool { return t.ID != "" && c.ID == t.ID }); i >= 0 {
			out[i].addrs = append(out[i].addrs, t.Addr)
		} else if !d.n.isConnected(t.Peer()) {
			out = append(out, candidate{t, []ma.Multiaddr{t.Addr}, tried.state(t.Text)})
		}
	}
	for _, k := range members {
		id := k.PeerID()
		if r, _ := d.n.book.Get(id); len(r.Addrs) > 0 && !d.n.isConnected(id) {
			out = append(out, candidate{peeraddr.Target{Text: id.String(), ID: id}, r.Addrs, tried.state(id.String())})
		}
	}
	slices.SortStableFunc(out, func(a, b candidate) int { return a.last.Compare(b.last) })
	return out
}

// pick returns all members of a small network, and always the same random part of a large one.
func (tried *attempts) pick(members []record.PublicKey, self record.PublicKey) []record.PublicKey {
	members = slices.DeleteFunc(slices.Clone(members), func(k record.PublicKey) bool { return k == self })
	if len(members) <= maxPeers {
		return members
	}
	rank := func(k record.PublicKey) uint64 { return maphash.Bytes(tried.seed, k[:]) }
	slices.SortFunc(members, func(a, b record.PublicKey) int { return cmp.Compare(rank(a), rank(b)) })
	return members[:maxPeers]
}

func (tried *attempts) state(key string) *dialState {
	st := tried.states[key]
	if st == nil {
		st = &dialState{backoff: redialMin}
		tried.states[key] = st
	}
	return st
}

// dial makes one attempt. The peer ID behind an address that names none is looked up each time: addresses move.
// Most attempts at a host that seems to be off leave out QUIC, which sends a hundred times as many bytes there as TCP.
func (d *dialer) dial(ctx context.Context, c candidate) dialResult {
	r, addrs := dialResult{of: c, id: c.ID}, c.addrs
	if c.ID == "" {
		id, at, err := d.findPeer(ctx, c.Addr)
		r.self = id == d.n.self.PeerID()
		if r.self || err != nil {
			r.err = err
			return r
		}
		d.n.gate.pin(c.Text, id)
		r.id, addrs = id, []ma.Multiaddr{at}
	}
	if s, ok := d.n.host.Network().(*swarm.Swarm); ok {
		s.Backoff().Clear(r.id) // the library's own back-off grows to minutes
	}
	seemsOff := c.fails >= deadAfter && c.fails%deadAnyway != 0
	if byTCP, _ := peeraddr.ByTransport(addrs); seemsOff && len(byTCP) > 0 {
		d.n.host.Peerstore().ClearAddrs(r.id) // or those that it still knows would be dialled, too
		addrs = byTCP
	}
	r.err = nethost.Connect(ctx, d.n.host, d.lookup, r.id, addrs)
	if d.n.isConnected(r.id) {
		r.err = nil // the peer dialled us meanwhile, or is too busy to say which protocols it has
		d.preferTCP(ctx, r.id, addrs)
	}
	return r
}

// preferTCP closes a new connection by QUIC if TCP would serve better, so that both sides dial again. It does so once in dialForget:
// QUIC may win again, or TCP may carry a handshake and no more.
func (d *dialer) preferTCP(ctx context.Context, id peer.ID, addrs []ma.Multiaddr) {
	for _, c := range d.n.host.Network().ConnsToPeer(id) {
		if !nethost.BetterByTCP(ctx, d.n.key, c, addrs) {
			continue
		}
		d.mu.Lock()
		maps.DeleteFunc(d.leftQUIC, func(_ peer.ID, at time.Time) bool { return time.Since(at) > dialForget })
		_, lately := d.leftQUIC[id]
		if !lately {
			d.leftQUIC[id] = time.Now()
		}
		d.mu.Unlock()
		if !lately {
			d.n.log.Debug("connection by QUIC closed, TCP passes too", "peer", id)
			_ = c.Close()
		}
	}
}

// findPeer returns the first peer that answers at an address without peer ID, and where. It is this agent only if no other one
// answers, with the errors of the others: one name may lead to all hosts.
func (d *dialer) findPeer(ctx context.Context, a ma.Multiaddr) (id peer.ID, at ma.Multiaddr, err error) {
	places, err := d.resolve(ctx, a)
	if err != nil {
		return "", nil, err
	}
	var self peer.ID
	var errs []error
	for _, place := range places {
		id, at, err := nethost.Probe(ctx, d.n.key, place)
		switch {
		case err != nil:
			errs = append(errs, err)
		case id == d.n.self.PeerID():
			self = id
		default:
			return id, at, nil
		}
	}
	return self, nil, errors.Join(errs...)
}

// noteDial takes the outcome of an attempt.
func (d *dialer) noteDial(tried *attempts, r dialResult) {
	now := time.Now()
	st := r.of.dialState
	tried.active--
	st.busy = false
	if now.Sub(st.last) > redialReset {
		st.backoff = redialMin
	}
	d.noteDialError(cmp.Or(r.id, r.of.Found), r.err)
	var delay time.Duration
	delay, st.backoff = redialAfter(st.backoff)
	st.fails++
	if r.err == nil {
		st.fails = 0
	}
	st.last, st.next = now, now.Add(delay)
	switch {
	case r.self:
		st.next = now.Add(selfRetry)
		if r.err != nil {
			st.next = now.Add(othersRetry)
		}
		d.n.log.Debug("bootstrap address is our own", "addr", r.of.Text)
	case r.err == nil:
		st.warned = false
	case !st.warned:
		st.warned = true
		d.n.log.Warn("peer not reachable, trying on", "addr", r.of.Text, "err", r.err)
	default:
		d.n.log.Debug("peer not reachable", "addr", r.of.Text, "err", r.err)
	}
}

// noteDialError remembers why a peer could not be reached, until it can.
func (d *dialer) noteDialError(id peer.ID, err error) {
	connected := d.n.session(id) != nil
	d.mu.Lock()
	defer d.mu.Unlock()
	if id == "" || err == nil || connected || len(d.failures) > 16*maxPeers && d.failures[id] == "" {
		delete(d.failures, id)
		return
	}
	d.failures[id] = cmp.Or(nethost.Cause(err), errNoAnswer.Error())
}

// resolve returns host:port for IP addresses of a TCP address, which may have a host name. Their order is random, so that a later
// attempt asks others.
func (d *dialer) resolve(ctx context.Context, a ma.Multiaddr) ([]string, error) {
	addrs, err := d.lookup.Resolve(ctx, a)
	var places []string
	for _, a := range addrs[:min(len(addrs), maxPlaces)] {
		if len(a) < 2 {
			return nil, fmt.Errorf("address %s: no host and port", a)
		}
		places = append(places, net.JoinHostPort(a[0].Value(), a[1].Value()))
	}
	return places, err
}

// need has a peer dialled until release is called, even if there are too many members to dial them all.
func (d *dialer) need(peer record.PublicKey) (release func()) {
	d.mu.Lock()
	d.needed[peer]++
	d.mu.Unlock()
	d.wake.Notify()
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.needed[peer]--
		if d.needed[peer] == 0 {
			delete(d.needed, peer)
		}
	}
}

// unreachableError returns the error of a peer that cannot be reached, with that of the last attempt to dial it.
func (d *dialer) unreachableError(peer record.PublicKey) error {
	cause := d.failure(peer)
	if cause == "" {
		return ErrNotConnected
	}
	return fmt.Errorf("%w: %s", ErrNotConnected, cause)
}

// failure returns why the last attempt to dial a peer failed, or "" if it did not.
func (d *dialer) failure(peer record.PublicKey) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failures[peer.PeerID()]
}
