package dial

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"
	"golang.org/x/time/rate"

	"syncagent/internal/peeraddr"
	"syncagent/p2p/internal/nethost"
)

const (
	maxPlaces = 8 // IP addresses of a name that one attempt asks

	leaveBurst = 4 // see mayLeaveQUIC
	leaveEvery = time.Minute
)

// try makes one attempt. The peer ID behind an address that names none is looked up each time: addresses move.
func (d *Dialer) try(ctx context.Context, a attempt) result {
	if a.Text == "" {
		a.Text = a.ID.String()
	}
	r := result{of: a, id: a.ID}
	if a.ID == "" {
		if id := d.ConnectedAt(placeOf(a.Addr)); id != "" {
			d.o.Gate.Pin(a.Text, id)
			r.id = id
			return r
		}
	}
	if a.knocks {
		return d.knockOnly(ctx, a)
	}
	if a.ID == "" {
		r.id = d.memberAt(a.Target)
		if r.id == "" {
			return d.probeAndConnect(ctx, a)
		}
		d.o.Gate.Pin(a.Text, r.id)
	}
	began := time.Now()
	r.err = d.orByQUIC(ctx, r.id, a.addrs, func() (err error) {
		r.answered, err = d.connectBy(ctx, r.id, a)
		return err
	})
	h := nethost.LastHandshake(d.o.Host, r.id)
	r.slow = r.err != nil && !h.Began.Before(began) && h.Took() >= slowAfter
	return r
}

// connectBy dials a peer by the ways of an attempt, and reports whether a knock got an answer.
func (d *Dialer) connectBy(ctx context.Context, id peer.ID, a attempt) (answered bool, err error) {
	byTCP, byQUIC := peeraddr.ByTransport(a.addrs)
	switch {
	case a.ways == allWays, len(byQUIC) == 0, d.o.Knocker == nil:
		return false, d.Connect(ctx, id, a.addrs)
	case a.ways == onlyTCP && len(byTCP) > 0:
		return false, d.connectOnlyAt(ctx, id, byTCP)
	}
	answered, err = d.connectOrKnock(ctx, id, byTCP, byQUIC)
	if err != nil && a.ways == knockAndBlind && d.connectBlindly(ctx, id, byQUIC, a.blinds) {
		return answered, nil
	}
	return answered, err
}

// probeAndConnect is try for an address whose peer is not known.
func (d *Dialer) probeAndConnect(ctx context.Context, a attempt) result {
	id, at, err := d.FindPeer(ctx, a.Addr)
	if self := id == d.o.Host.ID(); self || err != nil {
		return result{of: a, self: self, err: err}
	}
	d.o.Gate.Pin(a.Text, id)
	return result{of: a, id: id, err: d.ConnectAt(ctx, id, at)}
}

// memberAt saves the probe of the first attempt if a member has this address in its record. Otherwise it returns "".
func (d *Dialer) memberAt(t peeraddr.Target) peer.ID {
	if t.Found == "" && (len(d.o.Host.Network().Peers()) > 0 || d.o.Book.Len() > pacedAbove) {
		for id, r := range d.o.Book.All() {
			if id != d.o.Host.ID() && d.o.Gate.IsMember(id) && !d.isConnected(id) && slices.ContainsFunc(r.Addrs, t.Addr.Equal) {
				return id
			}
		}
	}
	return ""
}

// placeOf returns host:port of an address, or "".
func placeOf(a ma.Multiaddr) string {
	if len(a) < 2 {
		return ""
	}
	return net.JoinHostPort(a[0].Value(), a[1].Value())
}

// connectOnlyAt is Connect without the other addresses that the library still knows.
func (d *Dialer) connectOnlyAt(ctx context.Context, id peer.ID, addrs []ma.Multiaddr) error {
	d.o.Host.Peerstore().ClearAddrs(id)
	return d.Connect(ctx, id, addrs)
}

// Connect dials a peer at these addresses once, whatever the plan says.
func (d *Dialer) Connect(ctx context.Context, id peer.ID, addrs []ma.Multiaddr) error {
	if s, ok := d.o.Host.Network().(*swarm.Swarm); ok {
		s.Backoff().Clear(id) // the library's own back-off grows to minutes
	}
	began := time.Now()
	err := nethost.Connect(ctx, d.o.Host, d.Lookup, id, addrs)
	if !d.isConnected(id) { // despite an error, the peer may have dialled us, or be too busy to say which protocols it has
		return err
	}
	for _, c := range d.o.Host.Network().ConnsToPeer(id) {
		isNew := c.Stat().Direction == network.DirOutbound && c.Stat().Opened.After(began)
		if waited, known := nethost.Waited(c, time.Since(began)); isNew && known {
			d.took.note(waited, time.Now())
		}
	}
	d.preferTCP(ctx, id, addrs)
	return nil
}

func (d *Dialer) isConnected(id peer.ID) bool {
	return d.o.Host.Network().Connectedness(id) == network.Connected
}

// preferTCP closes a new connection by QUIC if TCP would serve better, so that both sides dial again.
func (d *Dialer) preferTCP(ctx context.Context, id peer.ID, addrs []ma.Multiaddr) {
	for _, c := range d.o.Host.Network().ConnsToPeer(id) {
		if d.o.TCP.BetterByTCP(ctx, d.o.Key, c, addrs) && d.mayLeaveQUIC(id, time.Now()) {
			d.o.Log.Debug("connection by QUIC closed, TCP passes too", "peer", id)
			_ = c.Close()
		}
	}
}

// mayLeaveQUIC counts a connection that is closed for the sake of TCP. On a bad line QUIC may win the next attempts, too. But there is a
// limit, since TCP may carry a handshake and no more.
func (d *Dialer) mayLeaveQUIC(id peer.ID, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.leftQUIC, func(_ peer.ID, l *rate.Limiter) bool { return l.TokensAt(now) >= leaveBurst })
	if d.leftQUIC[id] == nil {
		d.leftQUIC[id] = rate.NewLimiter(rate.Every(leaveEvery), leaveBurst)
	}
	return d.leftQUIC[id].AllowN(now, 1)
}

// FindPeer returns the first peer that answers at an address without peer ID, and where. It is this agent only if no other one
// answers, with the errors of the others: one name may lead to all hosts.
func (d *Dialer) FindPeer(ctx context.Context, a ma.Multiaddr) (id peer.ID, at ma.Multiaddr, err error) {
	places, err := d.Resolve(ctx, a)
	if err != nil {
		return "", nil, err
	}
	var self peer.ID
	var errs []error
	for _, place := range places {
		id, at, err := d.o.TCP.Probe(ctx, d.o.Key, place)
		switch {
		case err != nil:
			errs = append(errs, err)
		case id == d.o.Host.ID():
			self = id
		default:
			return id, at, nil
		}
	}
	return self, nil, errors.Join(errs...)
}

// Resolve returns host:port for IP addresses of an address, which may have a host name. Their order is random, so that a later
// attempt asks others.
func (d *Dialer) Resolve(ctx context.Context, a ma.Multiaddr) ([]string, error) {
	return resolve(ctx, d.Lookup, a)
}

// ResolveInEveryDomain is Resolve for a caller that relies on the answer that there is no such name. See nethost.Unanswered.
func (d *Dialer) ResolveInEveryDomain(ctx context.Context, a ma.Multiaddr) ([]string, error) {
	return resolve(ctx, d.Lookup.InEveryDomain(nethost.SearchDomains()), a)
}

func resolve(ctx context.Context, lookup nethost.Lookup, a ma.Multiaddr) ([]string, error) {
	addrs, err := lookup.Resolve(ctx, a)
	var places []string
	for _, a := range addrs[:min(len(addrs), maxPlaces)] {
		if len(a) < 2 {
			return nil, fmt.Errorf("address %s: no host and port", a)
		}
		places = append(places, placeOf(a))
	}
	return places, err
}
