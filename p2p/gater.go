package p2p

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/control"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/p2p/limits"
)

const (
	hangUpsToLog  = 3
	joinTime      = 3 * time.Second // the policy that admits a host has arrived by then
	handshakeTime = time.Minute     // a host with an invitation has shown it by then, however busy it is
	maxHangUps    = 1024            // peers whose hang-ups are counted
)

// role is what a peer may do here. A higher one includes the lower ones.
type role int

const (
	stranger  role = iota // nothing
	bootstrap             // pinned by the configuration: hello and policies
	member                // everything
)

// gater is the allow-list that every connection has to pass, in both directions. It also counts the peers that refuse this host. It is
// libp2p's ConnectionGater and the dialer's Gate.
//
// It has no goroutine, and takes no other lock while it holds mu.
type gater struct {
	me      identity
	replica Replica
	limits  *limits.Members
	waiting *waitingHosts
	lines   *logLimiter
	connsTo func(peer.ID) []network.Conn // of the host, which is made with the gater; set before it opens

	opened  atomic.Bool // the node has its replica, and with it the policy
	paused  atomic.Bool
	invited atomic.Bool // this host has shown an invitation, so no admin has to admit it

	// A new host learns by its handshakes who is at the bootstrap addresses. Probes would add to the load of those hosts.
	joining         atomic.Bool // Node.Join runs
	probesSuspended atomic.Bool // they were too busy for the last handshake, or one of them is sending the first sync

	mu      sync.Mutex
	targets []peeraddr.Target // the bootstrap addresses, whose peers are pinned
	hangUps map[peer.ID]hangUps
}

func newGater(me identity, replica Replica, used *limits.Members, waiting *waitingHosts, lines *logLimiter) *gater {
	return &gater{me: me, replica: replica, limits: used, waiting: waiting, lines: lines, hangUps: map[peer.ID]hangUps{}}
}

// hangUps says how often a peer closed the connection in a row before it said hello.
type hangUps struct {
	count    int
	refusing time.Time // since when it has done so hangUpsToLog times; zero: it has not
}

func (g *gater) open()                 { g.opened.Store(true) }
func (g *gater) isOpen() bool          { return g.opened.Load() }
func (g *gater) setPaused(paused bool) { g.paused.Store(paused) }
func (g *gater) noteInvited(is bool)   { g.invited.Store(is) }
func (g *gater) Paused() bool          { return g.paused.Load() }

// mayProbe reports whether the dialer may ask who is at a bootstrap address without a peer ID.
func (g *gater) mayProbe() bool { return !g.joining.Load() && !g.probesSuspended.Load() }

// admits reports whether anybody may connect now.
func (g *gater) admits() bool { return g.opened.Load() && !g.paused.Load() }

// role returns what the policy in force and the configuration let a peer do.
func (g *gater) role(p peer.ID) role {
	k, err := record.PublicKeyOf(p)
	if err != nil || !g.admits() || g.limits.Banned(p) {
		return stranger
	}
	if g.replica.Rights().Member(k) { // first: members are asked for with each message, and the list may be long
		return member
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if slices.ContainsFunc(g.targets, func(t peeraddr.Target) bool { return t.Peer() == p }) {
		return bootstrap
	}
	return stranger
}

var errNoMember = errors.New("the peer is no member any more")

// stillMember returns an error once the peer is no member: an answer may take longer than a membership.
func (g *gater) stillMember(p peer.ID) error {
	if g.role(p) != member {
		return errNoMember
	}
	return nil
}

// refused notes a peer that is no member, and logs how it can be admitted.
func (g *gater) refused(p peer.ID, addr ma.Multiaddr) {
	// Without a policy nobody is a member: that says nothing about the peer.
	if !g.admits() || g.replica.Rights().Serial() == 0 {
		return
	}
	key, err := record.PublicKeyOf(p)
	if err != nil {
		return
	}
	ip, _ := manet.ToIP(addr)
	g.waiting.add(key, "", ip.String())
	if g.waiting.needsAdmin(key, g.replica.Rights().InvitesPermanently()) {
		g.lines.warn(aboutAdmission, p, "host refused, it is no member", "addr", addr,
			"hint", "to admit it: syncagent acl admit 'identity NAME "+p.String()+"'")
	}
}

// hungUp counts that a peer closed the connection before it said hello. If it keeps doing so, the line that admits this
// agent there is logged.
func (g *gater) hungUp(p peer.ID) {
	count := g.setHangUps(p, func(count int) int { return count + 1 })
	if count < hangUpsToLog {
		return
	}
	invited := g.invited.Load() || g.replica.Rights().Invited(g.me.public)
	if !invited {
		g.lines.warn(aboutHangUp, p, "peer hangs up at once, perhaps this host is not admitted yet",
			"hint", "with the admin key: syncagent acl admit 'identity "+cmp.Or(g.me.name, "NAME")+" "+g.me.public.String()+"'")
	}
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
	g.lines.warn(aboutAdmission, p, "peer belongs to another network", "network", network)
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

// Bootstrap returns a copy of the bootstrap addresses.
func (g *gater) Bootstrap() []peeraddr.Target {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.targets)
}

// Pin notes who answered at a bootstrap address without a peer ID, unless the address was removed meanwhile.
func (g *gater) Pin(addr string, id peer.ID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, t := range g.targets {
		if t.Text == addr {
			g.targets[i].Found = id
		}
	}
}

func (g *gater) RefusingSince(p peer.ID) time.Time { return g.refusals(p).refusing }

func (g *gater) IsMember(p peer.ID) bool {
	k, err := record.PublicKeyOf(p)
	return err == nil && g.replica.Rights().Member(k)
}

func (g *gater) InterceptPeerDial(p peer.ID) bool { return g.role(p) != stranger }

func (g *gater) InterceptAddrDial(peer.ID, ma.Multiaddr) bool { return true }

func (g *gater) InterceptAccept(network.ConnMultiaddrs) bool { return g.admits() }

func (g *gater) InterceptSecured(dir network.Direction, p peer.ID, addrs network.ConnMultiaddrs) bool {
	if g.role(p) != stranger {
		return !g.isTwin(dir, p)
	}
	if dir == network.DirInbound {
		g.refused(p, addrs.RemoteMultiaddr())
	}
	return false
}

// isTwin reports whether a new connection is not needed, because both sides have dialled. A host drops its own if that of the peer was
// first. If each had its own first, that of the lower ID stays.
func (g *gater) isTwin(dir network.Direction, p peer.ID) bool {
	if g.connsTo == nil || dir == network.DirInbound && g.me.id > p {
		return false
	}
	return slices.ContainsFunc(g.connsTo(p), func(c network.Conn) bool {
		mayBeDead := dir == network.DirInbound && time.Since(c.Stat().Opened) > limits.Dead
		return c.Stat().Direction != dir && !c.IsClosed() && !mayBeDead
	})
}

func (g *gater) InterceptUpgraded(network.Conn) (bool, control.DisconnectReason) { return true, 0 }
