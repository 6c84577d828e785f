package p2p

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/nethost"
	"syncagent/p2p/limits"
)

const (
	neighbours   = 10               // half of them on each side
	measureEvery = 30 * time.Second // the round trip to a neighbour
	// restingEvery is the same for the others; jittered. It has to stay below limits.Idle, after which they end the control stream.
	restingEvery = 90 * time.Second
	slowFor      = 10 * time.Minute // after a mute peer has answered, it does not become mute again
	// A host that has got fewer reports of a silent peer sends one too: where connections are few, others may have got none.
	enoughReports = 4
)

// watch finds dead connections, at a cost that hardly grows with the network.
//
// A host pings only its *neighbours* whenever they are silent: the connected members next to it in the ring of IDs. So every host is
// watched by some others. The other connections rest until there is a reason for doubt:
//
//   - This host has sent the peer a question or news.
//   - Another host reports the peer as silent. A report leads to a ping and no more, so a false one closes nothing.
//   - A neighbour has fallen silent, so this host may be cut off from many.
//
// A silent peer whose kernel acknowledges our packets is frozen or overloaded, and a new connection would only add to its load. So it
// becomes *mute*: it does not count as connected, but its connection stays for limits.Lull, and its next frame brings it back.
//
// Node.tickLoop calls look, and owns all state.
type watch struct {
	self         peer.ID
	sessions     *sessionTable
	acknowledges func(peer.ID) bool // see nethost.Acknowledges
	closePeer    func(peer.ID)
	loaded       func() bool // see Node.isLoaded

	looked time.Time
}

// health is what the silence of a peer means.
type health int

const (
	alive health = iota
	mute
	dead
)

// acknowledger returns watch.acknowledges for a network.
func acknowledger(nw network.Network) func(peer.ID) bool {
	return func(p peer.ID) bool { return slices.ContainsFunc(nw.ConnsToPeer(p), nethost.Acknowledges) }
}

// pingState is what watch keeps of one session.
type pingState struct {
	last, next time.Time // next: at the latest
	open       bool      // nothing has come from the peer since a ping
	since      time.Time // of the first such ping
	received   int64     // session.lastReceived then
	returned   time.Time // when it last ceased to be mute
}

// ring returns the connected members, and a function that reports whether the one at an index is a neighbour.
func (w *watch) ring() (members []*session, isNeighbour func(i int) bool) {
	members = w.sessions.sorted()
	own, _ := slices.BinarySearchFunc(members, w.self, func(s *session, id peer.ID) int { return cmp.Compare(s.id, id) })
	return members, func(i int) bool {
		after := (i - own + len(members)) % len(members)
		return after < neighbours/2 || after >= len(members)-neighbours/2
	}
}

// look sends the pings that are due, and closes the connections of peers that stay silent although they were pinged, or could not be: a
// dead connection may accept what is written for long, or block a stream that is being opened. It returns the members that have become
// mute, or have ceased to be.
func (w *watch) look(now time.Time) (changed []*session) {
	late := max(0, now.Sub(cmp.Or(w.looked, now))-hintEvery)
	w.looked = now
	changed = w.lookAtMute(now, late)
	var lost []record.PublicKey
	mayBeCutOff := false
	members, isNeighbour := w.ring()
	for i, s := range members {
		found := w.judge(s, now, late)
		if found != alive && (isNeighbour(i) || s.reports.Load() < enoughReports) {
			lost = append(lost, s.key)
		}
		if found != alive && isNeighbour(i) { // also a mute one: a TCP proxy acknowledges for peers that it cannot reach
			mayBeCutOff = true
		}
		switch {
		case found == dead:
			w.drop(s)
		case found == mute:
			changed = append(changed, s)
		case s.pingIsDue(now, isNeighbour(i)):
			s.pingNow(now)
		}
	}
	if len(lost) == 0 {
		return changed
	}
	report := codec.EncodeKeys(lost)
	for _, s := range members {
		if mayBeCutOff {
			s.expectSign()
		}
		s.tell(codec.FrameSilent, report)
	}
	return changed
}

// lookAtMute is look for the mute members. It returns those that have sent something.
func (w *watch) lookAtMute(now time.Time, late time.Duration) (returned []*session) {
	for _, s := range w.sessions.muted() {
		switch {
		case s.pings.received != s.lastReceived.Load():
			s.pings.returned = now
			returned = append(returned, s)
		case w.judge(s, now, late) == dead:
			w.drop(s)
		case s.pingIsDue(now, true): // so that its kernel has something to acknowledge
			s.pingNow(now)
		}
	}
	return returned
}

func (s *session) pingNow(now time.Time) {
	s.notePing(now)
	s.pingSignal.Notify()
}

func (s *session) pingIsDue(now time.Time, isNeighbour bool) bool {
	if !now.Before(s.pings.next) {
		return true
	}
	if !isNeighbour && !s.signExpected.Load() {
		return false
	}
	sincePing := now.Sub(s.pings.last)
	awaited := s.pings.open && sincePing < limits.Silent
	silent := s.silentFor() >= limits.Silent && !awaited
	return silent || isNeighbour && sincePing >= measureEvery
}

// notePing notes that a ping is sent. Only the goroutine of watch may call it.
func (s *session) notePing(now time.Time) {
	p := &s.pings
	p.last = now
	p.next = now.Add(jittered(restingEvery))
	if !p.open {
		p.open = true
		p.since = now
		p.received = s.lastReceived.Load()
	}
}

// judge looks at the pings of a peer. This process has come late by some time, in which it may not have read the answer.
func (w *watch) judge(s *session, now time.Time, late time.Duration) health {
	p := &s.pings
	p.open = p.open && p.received == s.lastReceived.Load()
	switch {
	case !p.open || !s.isOverdue(now, late):
		return alive
	case !w.acknowledges(s.id) || s.isOverdue(now, late+limits.Lull):
		return dead
	case w.loaded() || now.Sub(p.returned) < slowFor: // it is more likely to be slow than frozen
		return alive
	}
	return mute
}

// isOverdue reports whether the answer to an open ping should have come, even with some more time.
func (s *session) isOverdue(now time.Time, more time.Duration) bool {
	silent := min(s.silentFor(), limits.Silent+now.Sub(s.pings.since)+hintEvery/2) // or a millisecond would cost another look
	return s.line.Dead(silent, limits.Silent+s.answersWithin()+more)
}

func (w *watch) drop(s *session) {
	s.noteClosing("peer is silent, connection closed", slog.Duration("for", s.silentFor().Round(time.Second)))
	s.pings.open = false // once
	go w.closePeer(s.id)
}

// noteSilent takes the report of a member. It may be called from any goroutine.
func (w *watch) noteSilent(payload []byte) error {
	keys, err := codec.ParseKeys(payload)
	for _, k := range keys {
		if s := w.sessions.member(k); s != nil {
			s.reports.Add(1)
			s.expectSign()
		}
	}
	return err
}

// answersWithin returns how long to wait for the answer to a ping: longer on a busy machine, where the last one took long.
func (s *session) answersWithin() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rtt == 0 { // it has not answered any, and a host that starts may have much to do
		return nethost.DialTimeout
	}
	return limits.Dead + 4*s.rtt
}

// noteRoundTrip takes the time that the answer to a ping took. A busy peer gets more time on its streams, too.
func (s *session) noteRoundTrip(rtt time.Duration) {
	s.line.SetPatience(min(4*rtt, limits.Lull))
	if rtt < promptPong {
		s.promptPongs.Add(1)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rtt = rtt
}
