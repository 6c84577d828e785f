package p2p

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/control"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/crdtstore/fault"
	"syncagent/crdtstore/record"
)

const (
	hangUpsToLog = 3
	joinTime     = 3 * time.Second // a host with an invitation is a member by then, and nobody has to admit it
	maxHangUps   = 1024            // peers whose hang-ups are counted
)

// role is what a peer may do here. A higher one includes the lower ones.
type role int

const (
	stranger  role = iota // nothing
	bootstrap             // pinned by the configuration: hello and policies
	member                // everything
)

// gater is the allow-list that every connection has to pass, in both directions.
type gater struct {
	n      *Node
	paused atomic.Bool

	mu      sync.Mutex
	rights  func() record.Rights // nil until the replica is there
	pinned  map[string]peer.ID   // by bootstrap address; without one, the peer that answered there last
	hangUps map[peer.ID]hangUps
}

// hangUps says how often a peer closed the connection in a row before it said hello.
type hangUps struct {
	count    int
	refusing time.Time // since when it has done so hangUpsToLog times; zero: it has not
}

// role returns what the policy in force and the configuration let a peer do.
func (g *gater) role(p peer.ID) role {
	g.mu.Lock()
	rights := g.rights
	g.mu.Unlock()
	if rights == nil || g.paused.Load() || g.n.limits.Banned(p) {
		return stranger
	}
	if k, err := record.PublicKeyOf(p); err != nil {
		return stranger
	} else if rights().Member(k) {
		return member
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, id := range g.pinned { // not before: members are asked for with each message, and the list may be long
		if id == p {
			return bootstrap
		}
	}
	return stranger
}

// refused notes a peer that is no member, and logs how it can be admitted.
func (g *gater) refused(p peer.ID, addr ma.Multiaddr) {
	g.mu.Lock()
	rights := g.rights
	g.mu.Unlock()
	// Without a policy nobody is a member: that says nothing about the peer.
	if rights == nil || g.paused.Load() || rights().Serial() == 0 {
		return
	}
	key, err := record.PublicKeyOf(p)
	if err != nil {
		return
	}
	ip, _ := manet.ToIP(addr)
	if since := g.n.waiting.add(key, "", ip.String()); time.Since(since) < joinTime || !g.n.lines.allow(aboutAdmission, p) {
		return
	}
	g.n.log.Warn("host refused, it is no member", "peer", p, "addr", addr,
		"hint", "to admit it: syncagent acl admit 'identity NAME "+p.String()+"'")
}

// open begins to admit peers by the policy.
func (g *gater) open(rights func() record.Rights) {
	g.mu.Lock()
	g.rights = rights
	g.mu.Unlock()
}

// hungUp counts that a peer closed the connection before it said hello. If it keeps doing so, the line that admits this
// agent there is logged.
func (g *gater) hungUp(p peer.ID) {
	count := g.setHangUps(p, func(count int) int { return count + 1 })
	if count < hangUpsToLog || !g.n.lines.allow(aboutHangUp, p) {
		return
	}
	g.n.log.Warn("peer hangs up at once, perhaps this host is not admitted yet", "peer", p,
		"hint", "on a host with the admin key: syncagent acl admit 'identity "+cmp.Or(g.n.o.Name, "NAME")+" "+g.n.self.String()+"'")
}

// setHangUps changes the count of hungUp and returns it. From hangUpsToLog on the peer counts as one that refuses this host.
func (g *gater) setHangUps(p peer.ID, change func(count int) int) (count int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	count = change(g.hangUps[p].count)
	if count == 0 {
		delete(g.hangUps, p)
		return 0
	}
	if len(g.hangUps) >= maxHangUps {
		clear(g.hangUps)
	}
	h := hangUps{count, g.hangUps[p].refusing}
	if count < hangUpsToLog {
		h.refusing = time.Time{}
	} else if h.refusing.IsZero() {
		h.refusing = time.Now()
	}
	g.hangUps[p] = h
	return count
}

// resetHangUps ends the count of hungUp.
func (g *gater) resetHangUps(p peer.ID) { g.setHangUps(p, func(int) int { return 0 }) }

// refusing returns the peers that keep hanging up.
func (g *gater) refusing() (peers []peer.ID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, h := range g.hangUps {
		if !h.refusing.IsZero() {
			peers = append(peers, p)
		}
	}
	return peers
}

// refusals returns how often a peer has hung up in a row, and since when it counts as one that refuses this host; zero: it does not.
func (g *gater) refusals(p peer.ID) hangUps {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.hangUps[p]
}

// logOtherNetwork logs that a peer belongs to another network.
func (g *gater) logOtherNetwork(p peer.ID, network record.NetworkID) {
	if g.n.lines.allow(aboutAdmission, p) {
		g.n.log.Warn("peer belongs to another network", "peer", p, "network", network)
	}
}

// pinAll replaces the configured bootstrap addresses.
func (g *gater) pinAll(targets []target) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.pinned
	g.pinned = map[string]peer.ID{}
	for _, t := range targets {
		g.pinned[t.text] = cmp.Or(t.id, before[t.text])
	}
}

// pin notes who answered at a bootstrap address without a peer ID.
func (g *gater) pin(addr string, id peer.ID) {
	g.mu.Lock()
	g.pinned[addr] = id
	g.mu.Unlock()
}

func (g *gater) InterceptPeerDial(p peer.ID) bool { return g.role(p) != stranger }

func (g *gater) InterceptAddrDial(peer.ID, ma.Multiaddr) bool { return true }

func (g *gater) InterceptAccept(network.ConnMultiaddrs) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.rights != nil && !g.paused.Load()
}

func (g *gater) InterceptSecured(dir network.Direction, p peer.ID, addrs network.ConnMultiaddrs) bool {
	if g.role(p) != stranger || fault.Planted("admit-strangers") {
		return true
	}
	if dir == network.DirInbound {
		g.refused(p, addrs.RemoteMultiaddr())
	}
	return false
}

func (g *gater) InterceptUpgraded(network.Conn) (bool, control.DisconnectReason) { return true, 0 }
