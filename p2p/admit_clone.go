package p2p

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/pause"
	"syncagent/internal/peeraddr"
)

// A copied host has the identity, the data and the known addresses of its original. Together with the original it would write into
// the same network: a test in a copy of production would change production. So an agent that has moved first asks at its last
// addresses whether an agent with its identity runs there. As long as one does, it connects to nobody.

// AlarmCopied says that the host from which this one was copied still runs.
const AlarmCopied = "copied"

const (
	originalEvery = 5 * time.Second
	originalWait  = 8 * time.Second // for its answer: something else may take connections at a former address, and never answer
	originalTries = 3               // at an address that takes connections: a busy original may not answer on the first one
)

// waitWhileCloned blocks while another agent with this identity answers at this host's previous addresses.
func (ad *admission) waitWhileCloned(ctx context.Context) {
	alarm := ""
	for ctx.Err() == nil {
		at := ad.originalAt(ctx)
		if at != alarm {
			alarm = at
			if at != "" {
				at = "an agent with the same identity runs at " + at + ": this host is a copy, and stays disconnected"
			}
			ad.n.o.Alarm(AlarmCopied, at)
		}
		if alarm == "" || !pause.For(ctx, originalEvery) {
			return
		}
	}
}

// originalAt returns an address of another agent with this identity. An address that leads back here does not answer: this agent
// accepts nothing yet.
func (ad *admission) originalAt(ctx context.Context) string {
	last, _ := ad.n.book.Get(ad.n.self.PeerID())
	here := ad.n.addrs.detected()
	found := make([]bool, len(last.Addrs))
	var all sync.WaitGroup
	for i, a := range last.Addrs {
		if peeraddr.Transport(a) == "tcp" && !slices.ContainsFunc(here, a.Equal) {
			all.Go(func() { found[i] = ad.runsAt(ctx, a) })
		}
	}
	all.Wait()
	if i := slices.Index(found, true); i >= 0 {
		return last.Addrs[i].String()
	}
	return ""
}

// runsAt reports whether an agent with this identity answers at an address.
func (ad *admission) runsAt(ctx context.Context, a ma.Multiaddr) bool {
	ctx, cancel := context.WithTimeout(ctx, originalWait)
	defer cancel()
	for range originalTries {
		id, _, err := ad.n.dialer.FindPeer(ctx, a)
		dial, ok := errors.AsType[*net.OpError](err)
		_, noAddress := errors.AsType[*net.DNSError](err)
		if id != "" || err == nil || noAddress || ok && dial.Op == "dial" { // in the last case nobody takes connections there
			return id == ad.n.self.PeerID()
		}
		if !pause.For(ctx, time.Second) {
			break
		}
	}
	return false
}
