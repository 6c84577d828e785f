package dial

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/peeraddr"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/nethost"
)

const (
	knockFor = time.Second // at least: a round trip over a satellite

	// QUIC repeats its first 2.6 KB after 0.2, 0.6 and 1.4 seconds. A blind dial ends before one of these.
	blindBriefly = 150 * time.Millisecond
	blindLonger  = 1300 * time.Millisecond // two round trips over a satellite
)

var errNoAnswer = fmt.Errorf("no answer by UDP: %w", context.DeadlineExceeded)

// connectOrKnock dials a peer by TCP, and knocks meanwhile. After an answer QUIC joins that dial.
func (d *Dialer) connectOrKnock(ctx context.Context, id peer.ID, byTCP, byQUIC []ma.Multiaddr) (answered bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d.o.Host.Peerstore().ClearAddrs(id) // or those that the library still knows would be dialled, too
	failure := errNoAnswer
	dialled := make(chan struct{})
	go func() {
		defer close(dialled)
		if len(byTCP) > 0 {
			failure = d.Connect(ctx, id, byTCP)
		}
		if failure == nil {
			cancel()
		}
	}()
	answered = d.knock(ctx, byQUIC, dialled)
	if answered {
		err = d.Connect(ctx, id, slices.Concat(byTCP, byQUIC))
		cancel()
	}
	<-dialled
	if answered && failure != nil {
		return true, err
	}
	return answered, failure
}

// knockOnly finds out whether anybody is at the addresses of an attempt, without the cost of a handshake. An attempt that would have dialled
// QUIC in any case ends with a blind dial.
func (d *Dialer) knockOnly(ctx context.Context, a attempt) result {
	addrs := a.addrs
	if a.Addr == nil { // a member may list an address that this host has too, such as that of Docker's bridge
		own := peeraddr.Expand(d.o.Host.Network().ListenAddresses())
		addrs = slices.DeleteFunc(slices.Clone(addrs), func(a ma.Multiaddr) bool { return slices.ContainsFunc(own, a.Equal) })
	}
	if len(addrs) == 0 { // a dial says why it fails
		return result{of: a, there: true}
	}
	byTCP, byQUIC := peeraddr.ByTransport(addrs)
	r := result{of: a, id: a.ID, err: errNoAnswer}
	knocking, answered := context.WithCancel(ctx)
	defer answered()
	tried := make(chan struct{})
	go func() {
		defer close(tried)
		if len(byTCP) > 0 {
			r.err = d.knockByTCP(knocking, byTCP)
		}
		if r.err == nil {
			answered()
		}
	}()
	forUDP := slices.Concat(byQUIC, d.moreQUIC(addrs))
	mayUseUDP := d.o.Knocker != nil && len(forUDP) > 0 && (a.ways != onlyTCP || len(byTCP) == 0)
	byUDP := mayUseUDP && d.knock(knocking, forUDP, tried)
	if byUDP {
		answered()
	}
	<-tried
	r.there = byUDP || r.err == nil
	mayDial := len(byQUIC) > 0 && a.ID != "" && (a.ways == allWays || a.ways == knockAndBlind)
	if !r.there && mayDial && d.connectBlindly(ctx, a.ID, byQUIC, a.blinds) {
		r.err = nil
	}
	return r
}

// knockByTCP returns nil as soon as one of the addresses takes a connection, which it closes. Otherwise it returns why the others did not.
func (d *Dialer) knockByTCP(ctx context.Context, addrs []ma.Multiaddr) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	var all sync.WaitGroup
	var mu sync.Mutex
	failure := errNoAnswer
	note := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil:
			failure = nil
			end()
		case failure != nil && ctx.Err() == nil && nethost.Cause(err) != "":
			failure = err
		}
	}
	for _, a := range addrs {
		all.Go(func() {
			places, err := d.Resolve(ctx, a)
			if err != nil {
				note(err)
			}
			for _, place := range places {
				all.Go(func() { note(d.o.TCP.Knock(ctx, place)) })
			}
		})
	}
	all.Wait()
	return failure
}

// knock reports whether one of the addresses answers. It goes on for knockFor, and then until the channel is closed.
func (d *Dialer) knock(ctx context.Context, addrs []ma.Multiaddr, until <-chan struct{}) bool {
	places := d.placesOf(ctx, addrs)
	ctx, cancel := context.WithCancel(ctx)
	var timer sync.WaitGroup
	defer timer.Wait()
	defer cancel()
	timer.Go(func() {
		defer cancel()
		if pause.For(ctx, knockFor) {
			select {
			case <-until:
			case <-ctx.Done():
			}
		}
	})
	return d.o.Knocker.Knock(ctx, places)
}

// placesOf returns the IP addresses and ports of addresses for QUIC, without those whose names are not found.
func (d *Dialer) placesOf(ctx context.Context, addrs []ma.Multiaddr) (places []netip.AddrPort) {
	for _, a := range addrs {
		found, _ := d.Resolve(ctx, a) // a dial says why
		for _, text := range found {
			if place, err := netip.ParseAddrPort(text); err == nil {
				places = append(places, place)
			}
		}
	}
	return places
}

// connectBlindly reports whether a peer connects at once. The number of the dial chooses one of its addresses.
func (d *Dialer) connectBlindly(ctx context.Context, id peer.ID, addrs []ma.Multiaddr, number int) bool {
	patience := blindBriefly
	if number > 1 { // later ones are rare enough
		patience = blindLonger
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return d.connectOnlyAt(ctx, id, []ma.Multiaddr{addrs[number%len(addrs)]}) == nil
}
