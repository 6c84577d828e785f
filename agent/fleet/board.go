package fleet

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
)

const (
	askEvery   = 5 * time.Second
	answerKept = 2 * askEvery // an older one is not shown when somebody looks again
)

// Board has the latest answer of each member, for a view that is updated all the time. It asks only while somebody looks, and each member
// at its own pace, so a frozen host delays the news of no other. It is safe for concurrent use.
type Board struct {
	q *Querier

	mu    sync.Mutex
	slots map[string]*slot // by peer ID
}

// slot is what a Board knows of one member.
type slot struct {
	answer *apiv1.Host // nil: there is none that still holds. Nobody changes it
	asked  time.Time   // when the question of answer was asked
	came   time.Time   // when answer came
	direct bool        // the member has been connected since the last question was asked

	open   chan struct{} // is closed when the running question ends; nil: none runs
	opened time.Time
}

// NewBoard returns a Board that has not asked yet.
func (q *Querier) NewBoard() *Board { return &Board{q: q} }

// Hosts returns what AskHostsPatiently would, from recent answers. It waits for a member without one until its question is as old as
// patience, and then gives it no state. The questions run on until ctx ends.
func (b *Board) Hosts(ctx context.Context, patience time.Duration) []*apiv1.Host {
	own, now := b.q.ownHost(), time.Now()
	members := b.q.memberPeers()
	unknown := b.askDue(ctx, members, own.GetReport())
	for _, s := range unknown {
		select {
		case <-s.open:
		case <-time.After(time.Until(s.opened.Add(patience))):
		}
	}
	if len(unknown) > 0 { // another member may have stopped during the wait
		members = b.q.memberPeers()
		b.askDue(ctx, members, own.GetReport())
	}
	hosts, asked := []*apiv1.Host{own}, map[*apiv1.Host]time.Time{own: now}
	b.mu.Lock()
	for _, m := range members {
		h := m.host()
		if s := b.slots[m.GetPeerId()]; s != nil && s.answer != nil {
			h = proto.CloneOf(s.answer)
			asked[h] = s.asked
		}
		hosts = append(hosts, h)
	}
	b.mu.Unlock()
	return b.q.completed(hosts, func(h *apiv1.Host) time.Time { return asked[h] })
}

// askDue drops the answers that no longer hold, and starts the questions that are due. It returns the slots without an answer.
func (b *Board) askDue(ctx context.Context, members []memberPeer, own *apiv1.HostReport) (unknown []slot) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.slots
	b.slots = make(map[string]*slot, len(members))
	for _, m := range members {
		s := before[m.GetPeerId()]
		if s == nil {
			s = &slot{}
		}
		b.slots[m.GetPeerId()] = s
		s.direct = s.direct || m.GetConnected()
		if !s.holds(m.GetConnected()) {
			s.answer = nil
		}
		if s.open == nil && (s.answer == nil || time.Since(s.came) >= askEvery) {
			s.open, s.opened, s.direct = make(chan struct{}), time.Now(), m.GetConnected()
			go b.ask(ctx, s, m, own)
		}
		if s.answer == nil {
			unknown = append(unknown, *s)
		}
	}
	return unknown
}

// holds reports whether the answer may still be shown, now that the member is connected or not.
func (s *slot) holds(connected bool) bool {
	switch {
	case s.open == nil && time.Since(s.came) > answerKept:
		return false
	case s.answer.GetState() == apiv1.HostState_HOST_STATE_AWAY:
		return !connected
	}
	return connected || !s.direct // else it may have stopped
}

func (b *Board) ask(ctx context.Context, s *slot, m memberPeer, own *apiv1.HostReport) {
	answer := b.q.askMember(ctx, m, DefaultTimeout, own)
	b.mu.Lock()
	defer b.mu.Unlock()
	close(s.open)
	s.answer, s.asked, s.came, s.open = answer, s.opened, time.Now(), nil
}
