package p2p

import (
	"context"
	"maps"
	"sync"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/limits"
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
	noted  time.Time
	waited time.Duration // for the answer to the last question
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
		r.waited = time.Since(asked)
		sm.rests[member] = r
	}
}

func (sm *slowMembers) forget(member record.PublicKey) {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	delete(sm.rests, member)
}

// isResting ignores a question that was given up before the line could carry its answer. Otherwise a caller that polls with a short timeout
// would keep patient ones from ever asking a distant member.
func (sm *slowMembers) isResting(s *session) bool {
	needs := limits.Frame // through a relay, whose far line this host cannot measure
	if s.over == nil {
		needs = unansweredAfter + s.delay()
	}
	sm.mu.Lock()
	defer sm.mu.Unlock()
	r := sm.rests[s.key]
	return r.waited >= needs && time.Now().Before(r.after)
}

// awaitTurn returns true when a member may be asked, or false if ctx ends first. A connected one that has recovered shows that by a pong.
func (sm *slowMembers) awaitTurn(ctx context.Context, s *session) bool {
	if !sm.isResting(s) {
		return true
	}
	before := s.promptPongs.Load()
	s.pingSignal.Notify()
	for sm.isResting(s) && s.promptPongs.Load() == before {
		if !pause.For(ctx, patiencePoll) {
			return false
		}
	}
	return true
}
