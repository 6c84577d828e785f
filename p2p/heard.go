package p2p

import (
	"time"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

// That a member is connected, or that a frame of it has just been read, proves nothing about the present: after a pause of this
// process, old frames wait in the socket. So a member counts as heard only by its answer to a question, and as of the time of that
// question. There are two: a sync, and the question for its digest with a ping behind it. Members answer a stream in order, so the
// digest before the pong is no older than the question.

// hearing is what is known about a peer in this respect. All times are agent time, which goes on while the machine sleeps.
type hearing struct {
	heard time.Time // this agent has all blocks that the peer had then

	asked time.Time     // of the question that is on its way; zero: none is
	ping  time.Duration // that follows it

	answered time.Time // of the last question that has its answer
	answer   [32]byte  // the digest
}

// Heard returns the connected members, each with the latest agent time for which this agent knows that it has all blocks that the
// member had then. That is zero before the first sync. It moves with syncs, and after Hear.
func (n *Node) Heard() map[record.PublicKey]time.Time {
	heard := map[record.PublicKey]time.Time{}
	for _, s := range n.sessions.members() {
		s.mu.Lock()
		if s.answered.After(s.heard) && n.syncer.holdsAllOf(s.answer) { // else a sync is due
			s.heard = s.answered
		}
		heard[s.key] = s.heard
		s.mu.Unlock()
	}
	return heard
}

// Hear asks a member what it holds now, if it is connected and has answered the last such question. It does not block.
func (n *Node) Hear(member record.PublicKey) {
	if s := n.sessions.member(member); s != nil {
		s.hearSignal.Notify()
	}
}

// askToHear sends the question on the control stream.
func (n *Node) askToHear(s *session, f *codec.Conn) error {
	now, ping := n.replica.AgentTime(), uptime()
	s.mu.Lock()
	waits := !s.asked.IsZero()
	if !waits {
		s.asked, s.ping = now, ping
	}
	s.mu.Unlock()
	if waits {
		return nil
	}
	if err := f.Write(codec.FrameDigest, n.syncer.digestNote(true).Encode()); err != nil {
		return err
	}
	return f.Write(codec.FramePing, codec.EncodePing(ping))
}

// noteAnswer takes a pong, and the last digest that came before it on the same stream.
func (s *session) noteAnswer(p codec.Pong, digest [32]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.asked.IsZero() && p.Sent == s.ping {
		s.answered, s.answer, s.asked = s.asked, digest, time.Time{}
	}
}

// forgetQuestion lets Hear ask again after the end of a control stream.
func (s *session) forgetQuestion() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = time.Time{}
}

// noteHeard takes the time at which a sync began that has brought all blocks of the peer.
func (s *session) noteHeard(began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heard = later(s.heard, began)
}
