package p2p

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"syncagent/internal/record"
)

// PeerStatus is what the node knows of a peer.
type PeerStatus struct {
	Peer        record.PublicKey
	Alias       string // of the policy, empty if it names none
	Name        string // that the peer gives itself
	Member      bool
	Connected   bool
	Addr        string // of the connection, else one that is known
	RTT         time.Duration
	Lag         int  // blocks that it had at the last sync and we lack
	Equal       bool // its last digest equals ours
	LastSync    time.Time
	Serial      uint64        // of its policy
	Version     string        // of its program
	Skew        time.Duration // its agent time minus ours
	Incarnation uint64        // of its store
	DialError   string        // why it could not be reached; empty while it is connected
	// FollowsHandovers is set if the peer has shown, now or earlier, that its release can follow a handover of the admin keys.
	FollowsHandovers bool
	// LastArriving is when bytes last came from it that completed no frame, so that the replica could not see them yet. It moves
	// every second while a transfer is under way on a slow line. Pings, digests and other small frames never move it.
	LastArriving time.Time
	// LastHeard is set for a member that is not connected, if it was since this agent started.
	LastHeard time.Time
	// FutileSyncs is how many syncs with a connected peer have ended in a row without a new block, although it was sending some. A sync
	// that gets further than those before sets it to zero.
	FutileSyncs int
}

// Peers returns all other members and all connected peers, ordered by alias.
func (n *Node) Peers() []PeerStatus {
	if !n.life.hasBegun() {
		return nil
	}
	rights := n.replica.Rights()
	out := n.ConnectedPeers()
	listed := map[record.PublicKey]bool{n.me.public: true}
	for i, p := range out {
		listed[p.Peer] = true
		if conns := n.host.Network().ConnsToPeer(p.Peer.PeerID()); len(conns) > 0 {
			out[i].Addr = conns[0].RemoteMultiaddr().String()
		}
	}
	for _, k := range rights.Members() {
		if !listed[k] {
			out = append(out, n.statusOfAbsent(k, rights))
		}
	}
	for i := range out {
		r, _ := n.book.Get(out[i].Peer.PeerID())
		out[i].FollowsHandovers = r.FollowsHandovers
		if n.policies.confirmsRemoval(out[i].Peer, rights.Serial()) {
			out[i].Serial = rights.Serial()
		}
	}
	slices.SortFunc(out, func(a, b PeerStatus) int {
		return cmp.Or(cmp.Compare(a.Alias, b.Alias), record.CompareKeys(a.Peer, b.Peer))
	})
	return out
}

// statusOfAbsent describes a member that is not connected.
func (n *Node) statusOfAbsent(k record.PublicKey, rights record.Rights) PeerStatus {
	p := PeerStatus{Peer: k, Alias: rights.Alias(k), Member: true, DialError: whyAbsent(n.sessions, n.dialer, k.PeerID()), LastHeard: n.departures.of(k)}
	if r, ok := n.book.Get(k.PeerID()); ok && len(r.Addrs) > 0 {
		p.Addr = r.Addrs[0].String()
		if p.DialError != "" && !r.Proven() && isPrivate(r.Addrs[0]) {
			p.DialError += maybeElsewhere(r.ReachedAt)
		}
	}
	if s, _ := n.routes.lookUp(k); s != nil { // it was asked something over others
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.hello != nil {
			p.Name, p.Version = s.hello.Name, s.hello.Version
		}
	}
	return p
}

// ConnectedPeers is the cheap part of Peers, for callers that look every few seconds. It returns the connected peers in no order,
// without Addr and FollowsHandovers.
func (n *Node) ConnectedPeers() []PeerStatus {
	if !n.life.hasBegun() {
		return nil
	}
	sessions, rights := n.sessions.all(), n.replica.Rights()
	digest, vector := n.replica.BlockDigest(), sync.OnceValue(func() chainEnds { return endsOf(n.replica.Vector(n.me.public)) })
	out := make([]PeerStatus, 0, len(sessions))
	for _, s := range sessions {
		if s.mute.Load() {
			continue
		}
		p := PeerStatus{Peer: s.key, Alias: rights.Alias(s.key), Member: rights.Member(s.key), Connected: true, LastArriving: s.line.LastArriving()}
		p.FutileSyncs = n.syncer.futile.of(s.key)
		s.mu.Lock()
		p.RTT = cmp.Or(s.rtt, s.helloTook)
		p.LastSync, p.Serial, p.Skew = s.lastSync, s.serial, n.skew(s)
		p.Equal = s.hasDigest && s.digest == digest
		if !p.Equal {
			if s.mayBeAhead {
				p.Lag = vector().lag(s.vector)
				s.mayBeAhead = p.Lag > 0
			}
			p.Equal = p.Lag == 0 && s.hello != nil && s.hello.Format < 2 // its digest says nothing
		}
		if s.hello != nil {
			p.Name, p.Version, p.Incarnation = s.hello.Name, s.hello.Version, s.hello.Incarnation
		}
		s.mu.Unlock()
		out = append(out, p)
	}
	return out
}

// lag returns the number of blocks that theirs covers and ours does not.
func lag(ours, theirs []record.Position) int { return endsOf(ours).lag(theirs) }

type chainID struct {
	origin      record.PublicKey
	incarnation uint64
}

// chainEnds has the number of the last block of each chain.
type chainEnds map[chainID]uint64

func endsOf(vector []record.Position) chainEnds {
	ends := make(chainEnds, len(vector))
	for _, p := range vector {
		ends[chainID{p.Origin, p.Incarnation}] = p.Seq
	}
	return ends
}

func (have chainEnds) lag(theirs []record.Position) int {
	total := uint64(0)
	for _, p := range theirs {
		if h := have[chainID{p.Origin, p.Incarnation}]; p.Seq > h {
			total += p.Seq - h
		}
	}
	return int(min(total, 1<<31))
}

// Connected reports whether this agent has a connection to a member.
func (n *Node) Connected(k record.PublicKey) bool { return n.sessions.hasMember(k) }

// Sparse reports whether the network is too large for connections to all members. Then a member that is not connected may well run,
// and a connection may end only because it was idle.
func (n *Node) Sparse() bool {
	return n.life.hasBegun() && n.onDemand.isPartial()
}
