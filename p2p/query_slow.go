package p2p

import (
	"context"
	"maps"
	"sync"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
)

const (
	unansweredAfter = 2 * time.Second // a caller that gives up sooner says nothing about the member
	promptPong      = time.Second     // a member that answers a ping so fast is not overloaded
	slowRestLeast   = 2 * time.Second
	slowRestMost    = 30 * time.Second
)

// slowMembers has a member asked ever more rarely, and at random times, while it leaves questions unanswered. It still has to work through
// the questions that their askers have given up, so callers that poll would keep it from ever catching up.
//
// The zero value is ready. It is safe for concurrent use, and takes no other lock while it holds mu.
type slowMembers struct {
	mu    sync.Mutex
	rests map[record.PublicKey]slowRest
}

type slowRest struct {
	retry
	noted time.Time
}

// noteUnanswered takes a question that was asked at some time. Questions that were under way together count once.
func (sm *slowMembers) noteUnanswered(member record.PublicKey, asked time.Time) {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	if sm.rests == nil {
		sm.rests = map[record.PublicKey]slowRest{}
	}
	maps.DeleteFunc(sm.rests, func(_ record.PublicKey, r slowRest) bool { return time.Since(r.after) > slowFor })
	if r := sm.rests[member]; !asked.Before(r.noted) {
		r.failed(slowRestLeast, slowRestMost)
		r.noted = time.Now()
		sm.rests[member] = r
	}
}

func (sm *slowMembers) forget(member record.PublicKey) {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	delete(sm.rests, member)
}

func (sm *slowMembers) isResting(member record.PublicKey) bool {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	return time.Now().Before(sm.rests[member].after)
}

// awaitTurn returns true when a member may be asked, or false if ctx ends first. A connected one that has recovered shows that by a pong.
func (sm *slowMembers) awaitTurn(ctx context.Context, s *session) bool {
	if !sm.isResting(s.key) {
		return true
	}
	before := s.promptPongs.Load()
	s.pingSignal.Notify()
	for sm.isResting(s.key) && s.promptPongs.Load() == before {
		if !pause.For(ctx, patiencePoll) {
			return false
		}
	}
	return true
}
