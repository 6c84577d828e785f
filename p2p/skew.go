package p2p

import (
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"syncagent/internal/record"
)

var started = time.Now()

// uptime is a clock that no change of the wall clock moves.
func uptime() time.Duration { return time.Since(started) }

func agentMilli(r Replica) int64 { return max(r.AgentTime().UnixMilli(), 0) }

// peerTime bounds a time that a peer has sent.
func peerTime(milli int64) time.Time { return time.UnixMilli(min(max(milli, 0), 1<<48)) }

// noteTime notes a peer's agent time, which it sent half a round trip ago. On a slow line it may have been queued for minutes,
// so there an earlier reading is better.
func (s *session) noteTime(milli int64) {
	theirs := peerTime(milli)
	queued := s.line.Slow()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !queued || s.clockBase.IsZero() {
		s.clockBase = theirs.Add(s.rtt/2 - uptime())
	}
}

// skew returns a peer's agent time minus ours at this moment: ours may have been set since the peer sent its own. The caller
// holds s.mu.
func (n *Node) skew(s *session) time.Duration { return s.skewFrom(n.replica) }

func (s *session) skewFrom(own Replica) time.Duration {
	if s.clockBase.IsZero() {
		return 0
	}
	return s.clockBase.Add(uptime()).Sub(own.AgentTime())
}

// askerClocks has the clockBase of the members that have asked for progress lately. The session of a member behind a relay lasts for
// one stream, and is in no table. It is safe for concurrent use.
type askerClocks struct {
	bases *lru.Cache[record.PublicKey, time.Time]
}

func newAskerClocks() askerClocks {
	const askers = 1024                                      // at a time: each question notes its clock again
	bases, _ := lru.New[record.PublicKey, time.Time](askers) // it fails only for a size below 1
	return askerClocks{bases}
}

func (c askerClocks) note(s *session) {
	s.mu.Lock()
	base := s.clockBase
	s.mu.Unlock()
	c.bases.Add(s.key, base)
}

// AskerSkew returns the agent time of a member minus ours, while Options.Progress answers it. Through a relay, the member's clock seems
// to be behind by the time that its question took.
func (n *Node) AskerSkew(member record.PublicKey) (skew time.Duration, known bool) {
	base, known := n.askerClocks.bases.Peek(member)
	if !known {
		return 0, false
	}
	return base.Add(uptime()).Sub(n.replica.AgentTime()), true
}

// RefuserSkew returns the agent time of the last member that refused this host's invitation minus ours, or zero if that is unknown.
func (n *Node) RefuserSkew() time.Duration {
	base := n.handshaker.refuserClock()
	if base == nil {
		return 0
	}
	return base.Add(uptime()).Sub(n.replica.AgentTime())
}
