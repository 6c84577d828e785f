package p2p

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/control"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/crdtstore/record"
	"syncagent/internal/peeraddr"
)

const (
	hangUpsToLog = 3
	joinTime     = 3 * time.Second // a host with an invitation is a member by then, and nobody has to admit it
	maxHangUps   = 1024            // peers whose hang-ups are counted

	// A connection that lasts for muteAfter without a hello may be on a path that drops large packets: an earlier release completes the
	// handshake of TCP with small ones. QUIC finds the size that passes, so for muteFor only QUIC is dialled.
	muteAfter = 10 * time.Second
	muteFor   = 10 * time.Second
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
	opened atomic.Bool // the node has its replica, and with it the policy
	paused atomic.Bool

	mu      sync.Mutex
	targets []peeraddr.Target // the bootstrap addresses, whose peers are pinned
	hangUps map[peer.ID]hangUps
}

// hangUps says how often a peer closed the connection in a row before it said hello.
type hangUps struct {
	count    int
	refusing time.Time // since when it has done so hangUpsToLog times; zero: it has not
	mute     time.Time // when its last connection ended that was mute
}

// admits reports whether anybody may connect now.
func (g *gater) admits() bool { return g.opened.Load() && !g.paused.Load() }

// role returns what the policy in force and the configuration let a peer do.
func (g *gater) role(p peer.ID) role {
	k, err := record.PublicKeyOf(p)
	if err != nil || !g.admits() || g.n.limits.Banned(p) {
		return stranger
	}
	if g.n.replica.Rights().Member(k) { // first: members are asked for with each message, and the list may be long
		return member
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if slices.ContainsFunc(g.targets, func(t peeraddr.Target) bool { return t.Peer() == p }) {
		return bootstrap
	}
	return stranger
}

// refused notes a peer that is no member, and logs how it can be admitted.
func (g *gater) refused(p peer.ID, addr ma.Multiaddr) {
	// Without a policy nobody is a member: that says nothing about the peer.
	if !g.admits() || g.n.replica.Rights().Serial() == 0 {
		return
	}
	key, err := record.PublicKeyOf(p)
	if err != nil {
		return
	}
	ip, _ := manet.ToIP(addr)
	if since := g.n.admission.pending.Add(key, "", ip.String()); time.Since(since) < joinTime || !g.n.lines.allow(aboutAdmission, p) {
		return
	}
	g.n.log.Warn("host refused, it is no member", "peer", p, "addr", addr,
		"hint", "to admit it: syncagent acl admit 'identity NAME "+p.String()+"'")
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
	h := g.hangUps[p]
	h.count = count
	if count < hangUpsToLog {
		h.refusing = time.Time{}
	} else if h.refusing.IsZero() {
		h.refusing = time.Now()
	}
	g.hangUps[p] = h
	return count
}

// noteMute notes that the connection which hungUp has just counted was mute.
func (g *gater) noteMute(p peer.ID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if h, counted := g.hangUps[p]; counted {
		h.mute = time.Now()
		g.hangUps[p] = h
	}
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

// setBootstrap replaces the bootstrap addresses. At those that stay, the peers that were found stay pinned.
func (g *gater) setBootstrap(targets []peeraddr.Target) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, t := range targets {
		if j := slices.IndexFunc(g.targets, func(old peeraddr.Target) bool { return old.Text == t.Text }); j >= 0 {
			targets[i].Found = g.targets[j].Found
		}
	}
	g.targets = targets
}

// bootstrap returns a copy of the bootstrap addresses.
func (g *gater) bootstrap() []peeraddr.Target {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.targets)
}

// pin notes who answered at a bootstrap address without a peer ID, unless the address was removed meanwhile.
func (g *gater) pin(addr string, id peer.ID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, t := range g.targets {
		if t.Text == addr {
			g.targets[i].Found = id
		}
	}
}

// dialGate is the gater as a dial.Gate.
type dialGate struct{ g *gater }

func (d dialGate) Paused() bool                      { return d.g.paused.Load() }
func (d dialGate) Bootstrap() []peeraddr.Target      { return d.g.bootstrap() }
func (d dialGate) Pin(addr string, id peer.ID)       { d.g.pin(addr, id) }
func (d dialGate) RefusingSince(p peer.ID) time.Time { return d.g.refusals(p).refusing }

func (d dialGate) IsMember(p peer.ID) bool {
	k, err := record.PublicKeyOf(p)
	return err == nil && d.g.n.replica.Rights().Member(k)
}

func (g *gater) InterceptPeerDial(p peer.ID) bool { return g.role(p) != stranger }

func (g *gater) InterceptAddrDial(p peer.ID, a ma.Multiaddr) bool {
	return time.Since(g.refusals(p).mute) > muteFor || peeraddr.Transport(a) != "tcp"
}

func (g *gater) InterceptAccept(network.ConnMultiaddrs) bool { return g.admits() }

func (g *gater) InterceptSecured(dir network.Direction, p peer.ID, addrs network.ConnMultiaddrs) bool {
	if g.role(p) != stranger {
		return true
	}
	if dir == network.DirInbound {
		g.refused(p, addrs.RemoteMultiaddr())
	}
	return false
}

func (g *gater) InterceptUpgraded(network.Conn) (bool, control.DisconnectReason) { return true, 0 }
