package mirrorset

import (
	"context"
	"errors"
	"io"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

// An idle service rests: its last report stays valid, and it only sends a sign of life at each pause.IdleBeat. The agent learns of its
// faults as it does from reports. A death closes the connection, and a process that is stopped falls silent for reportKept.
// report_rest.go in package mirrors has the side of the service.

// Rest implements fleet.Mirrors.
func (s *Set) Rest(ctx context.Context, id string, signs <-chan error) {
	s.services.rest(ctx, id, signs)
}

func (s *services) rest(ctx context.Context, id string, signs <-chan error) {
	s.mu.Lock()
	one := s.list[id]
	if one == nil || one.gate.NeedsStates() {
		s.mu.Unlock()
		return
	}
	gate := one.gate
	one.rests = true
	s.mu.Unlock()
	defer s.endRest(one)
	for sign := error(nil); s.takeSign(id, one, sign); {
		select {
		case sign = <-signs:
		case <-one.wake:
			pause.Wake(one.wake) // the next report is answered at once
			return
		case <-gate.Wakes():
			return
		case <-ctx.Done():
			return
		}
	}
}

// takeSign notes a value of the channel of a rest, and reports whether the rest continues. A service that has been given up or removed
// meanwhile counts again only after a report.
func (s *services) takeSign(id string, one *service, sign error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.list[id] != one || !one.gone.IsZero() {
		return false
	}
	if sign != nil && !errors.Is(sign, io.EOF) {
		s.ended(id)
		return false
	}
	one.seen = time.Now()
	s.seen(one.memoryName(), one.last.Status)
	return sign == nil && !one.removed
}

func (s *services) endRest(one *service) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one.rests = false
}

// noteName ends all rests if the host has got another name, also those that are just beginning. Services with {self} then ask for it.
func (s *services) noteName(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if name == s.hostName {
		return
	}
	s.hostName = name
	for _, one := range s.list {
		pause.Wake(one.wake)
	}
}

// listedUnlessWell returns the services that may have an alarm, in no order.
func (s *services) listedUnlessWell() (some []listed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		if one.last.Word() != mirror.StateOK || len(one.last.Faults) > 0 || one.last.Status.GetCause() != "" {
			some = append(some, remote{s, one})
		}
	}
	return some
}
