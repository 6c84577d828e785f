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

	"syncagent/internal/pause"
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
