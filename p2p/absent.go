package p2p

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/record"
)

// departures has the last sign of each member whose connection has ended since this agent started, other than by agreement
// (see spares). It is safe for concurrent use.
type departures struct {
	mu sync.Mutex
	at map[record.PublicKey]time.Time
}

// note takes a session that has ended, and forgets former members.
func (d *departures) note(s *session, rights record.Rights) {
	s.mu.Lock()
	greeted := s.hello != nil
	s.mu.Unlock()
	if !greeted {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.parted.Load() { // it runs, whatever happened before
		delete(d.at, s.key)
		return
	}
	d.at[s.key] = time.Now().Add(-s.silentFor())
	maps.DeleteFunc(d.at, func(k record.PublicKey, _ time.Time) bool { return !rights.Member(k) })
}

func (d *departures) of(k record.PublicKey) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.at[k]
}

func (d *departures) all() map[record.PublicKey]time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.at)
}

// LastHeard returns the members that were connected since this agent started and are not now, each with the time of its last sign.
func (n *Node) LastHeard() map[record.PublicKey]time.Time {
	all := n.departures.all()
	maps.DeleteFunc(all, func(k record.PublicKey, _ time.Time) bool { return n.Connected(k) })
	return all
}

// maybeElsewhere follows the error of a dial that may have gone to the wrong LAN, and then says nothing about the member.
func maybeElsewhere(reachedAt string) string {
	if reachedAt == "" {
		return " (its address is private: it may be at another site)"
	}
	return " (its address is private: it was last seen at " + reachedAt + ")"
}

// isPrivate reports whether an address is valid at one site only.
func isPrivate(a ma.Multiaddr) bool { return manet.IsPrivateAddr(a) && !manet.IsIPLoopback(a) }

// CutOff returns a line for each bootstrap address if none of them answers and members are missing. It returns nothing on a bootstrap host.
func (n *Node) CutOff() []string {
	if !n.life.hasBegun() || n.Paused() || n.founder.isCandidate() {
		return nil
	}
	complete := len(n.sessions.sorted()) >= n.replica.Rights().MemberCount()-1
	if complete || !n.dialer.BootstrapIsLost() || n.isDialledThroughNAT() {
		return nil
	}
	return n.dialer.Unanswered()
}

// isDialledThroughNAT reports whether a member has called from an address that is not its own. This host is then a hub, even if its
// router does not let it reach its own public address.
func (n *Node) isDialledThroughNAT() bool {
	return slices.ContainsFunc(n.host.Network().Conns(), func(c network.Conn) bool {
		from := c.RemoteMultiaddr()
		r, known := n.book.Get(c.RemotePeer())
		own := slices.ContainsFunc(r.Addrs, func(a ma.Multiaddr) bool { return len(a) > 0 && a[0].Equal(&from[0]) })
		return c.Stat().Direction == network.DirInbound && known && !own && !manet.IsPrivateAddr(from)
	})
}
