package mirrorset

import (
	"context"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/parallel"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// Templates do not wait to hear from a host that has left, see silence.go. The policy tells that only of invited hosts. So after
// `syncagent leave` an agent tells the members itself, and repeats that until it ends: the same host stays once its agent starts again.

const (
	sayLeftEvery    = 10 * time.Second
	sayLeftFarEvery = leftKept / 2
	// leftKept is how long that counts. A connection to a host that was switched off takes up to half a minute to end.
	leftKept = time.Minute
)

// SayLeft tells the members that this host has left, now and for as long as Run lasts. It waits three seconds at most.
// A member that misses it only keeps expired values for longer.
func (s *Set) SayLeft(ctx context.Context) {
	repeat := func(every time.Duration, say func(context.Context)) {
		s.waves.Start(func(ctx context.Context) {
			for pause.For(ctx, every) {
				say(ctx)
			}
		})
	}
	if !s.left.Swap(true) {
		repeat(sayLeftEvery, s.sayLeftNear)
		repeat(sayLeftFarEvery, s.sayLeftFar)
	}
	var far sync.WaitGroup
	far.Go(func() { s.sayLeftFar(ctx) })
	s.sayLeftNear(ctx)
	far.Wait()
}

// NoteLeft implements hostquestion.Mirrors.
func (s *Set) NoteLeft(sender record.PublicKey) {
	s.silence.look() // it may have connected a moment ago
	s.silence.contacts.noteLeft(sender, s.o.Store.AgentTime())
}

func leftNotice() *apiv1.HostQuestion {
	return &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Left{Left: &apiv1.LeftNotice{}}}
}

func (s *Set) sayLeftNear(ctx context.Context) {
	s.waves.TellConnected(ctx, gates.AskTimeout, leftNotice())
}

// sayLeftFar tells the unconnected members of a large network that share a neighbour with this host, since their census counts it.
func (s *Set) sayLeftFar(ctx context.Context) {
	if !s.silence.sparse() || s.o.Store.Policy().Stopped(s.o.Store.Self()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, gates.AskTimeout)
	defer cancel()
	counting, stop := context.WithTimeout(ctx, gates.AskTimeout/3) // a neighbour that was just switched off must not take all the time
	defer stop()
	connected := s.silence.network.Heard()
	var far []record.PublicKey
	for member := range s.silence.network.Census(counting) {
		if _, there := connected[member]; !there {
			far = append(far, member)
		}
	}
	parallel.Each(len(far), func(i int) { _, _ = s.o.Ask(ctx, far[i], leftNotice()) })
}
