package p2p

import "time"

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

// RefuserSkew returns the agent time of the last member that refused this host's invitation minus ours, or zero if that is unknown.
func (n *Node) RefuserSkew() time.Duration {
	base := n.handshaker.refuserClock()
	if base == nil {
		return 0
	}
	return base.Add(uptime()).Sub(n.replica.AgentTime())
}
