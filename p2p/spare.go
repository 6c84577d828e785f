package p2p

import (
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/dial"
	"syncagent/p2p/limits"
)

const (
	idleAfter  = 2 * time.Minute // without a question or a value; the side that agrees asks for half of it
	agreedWith = limits.Frame    // a connection that ends within so long after the agreement has ended by it
)

// uses are the frames that keep a connection from being idle. Searches, gossip and syncs use whichever connections there are.
var uses = []byte{
	codec.FrameProgress, codec.FrameReport, codec.FrameHolds, codec.FrameAllHeads, codec.FrameCompare, codec.FrameListed,
	codec.FramePush, codec.FrameChunk,
}

// spares ends the connections of a partial network that neither side needs any more.
//
// That takes the agreement of both. The host with the lower ID offers an idle connection, and names its standing ones. The other agrees if
// it has no use for the connection either, and has a standing one to one of the same members: the *witness*. So
//
//   - neither side takes the end for a departure, or dials again,
//   - the only connection between two sites stays, because it has no witness.
//
// Node.tickLoop calls look, and the answers run on the goroutines of their streams. Its state is in the sessions.
type spares struct {
	self      peer.ID
	sessions  *sessionTable
	dialer    *dial.Dialer
	book      *addrbook.Book
	isPartial func() bool
	closePeer func(peer.ID)
}

// agreement says that a connection is about to be closed as spare.
type agreement struct {
	witness peer.ID
	at      time.Time
}

// use notes a question or a value on the connection through which a peer is reached.
func (s *session) use() { s.neighbour().lastUsed.Store(int64(uptime())) }

func (s *session) idleFor() time.Duration {
	return min(uptime()-time.Duration(s.lastUsed.Load()), time.Since(s.line.LastArriving()))
}

// witness returns the witness if both sides have just agreed to end the connection, and otherwise "".
func (s *session) witness() peer.ID {
	if a := s.agreed.Load(); a != nil && time.Since(a.at) < agreedWith {
		return a.witness
	}
	return ""
}

// standing returns the sessions that this host keeps however idle they are.
func (sp *spares) standing() (standing []*session) {
	var connected []peer.ID
	for _, s := range sp.sessions.sorted() {
		connected = append(connected, s.id)
	}
	for _, id := range sp.dialer.Standing(connected) {
		if s := sp.sessions.of(id); s != nil {
			standing = append(standing, s)
		}
	}
	return standing
}

func (sp *spares) isSpare(s *session, idle time.Duration, standing func() []*session) bool {
	return s.idleFor() >= idle && sp.isPartial() && !sp.dialer.Needs(s.id) && !slices.Contains(standing(), s)
}

// look offers the spare connections.
func (sp *spares) look(now time.Time) {
	standing := sync.OnceValue(sp.standing)
	for _, s := range sp.sessions.sorted() {
		if sp.self > s.id || now.Before(s.nextOffer) || !sp.isSpare(s, idleAfter, standing) {
			continue
		}
		s.nextOffer = now.Add(jittered(idleAfter))
		var keys []record.PublicKey
		for _, kept := range standing() {
			keys = append(keys, kept.key)
		}
		s.tell(codec.FrameSpare, codec.EncodeKeys(keys))
	}
}

// takeOffer agrees to the offer of a member, or ignores it.
func (sp *spares) takeOffer(s *session, payload []byte) error {
	witness, err := sp.agree(s, payload)
	if witness != nil {
		s.tell(codec.FrameBye, codec.EncodeKeys([]record.PublicKey{witness.key}))
	}
	return err
}

// takeBye closes a connection that the member has agreed to end, unless this host has found a use for it since its offer.
func (sp *spares) takeBye(s *session, payload []byte) error {
	witness, err := sp.agree(s, payload)
	if witness != nil {
		go sp.closePeer(s.id)
	}
	return err
}

// agree returns a witness among the members that the peer has named, and notes the agreement. It returns nil if the connection must stay.
func (sp *spares) agree(s *session, payload []byte) (witness *session, err error) {
	named, err := codec.ParseKeys(payload)
	standing := sync.OnceValue(sp.standing)
	if err != nil || !sp.isSpare(s, idleAfter/2, standing) {
		return nil, err
	}
	i := slices.IndexFunc(standing(), func(kept *session) bool { return slices.Contains(named, kept.key) })
	if i < 0 {
		return nil, nil
	}
	witness = standing()[i]
	s.agreed.Store(&agreement{witness.id, time.Now()})
	sp.book.SetWitness(s.id, witness.id) // before the dialer can miss the connection
	sp.dialer.Wake()
	return witness, nil
}
