package mirrors

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/sync/mirror"
)

// serviceEnd is how far a service or a paused mirror had come when it stopped. Its alarm cannot say that: it comes later, and
// anew with each start of the agent.
type serviceEnd struct {
	Time        time.Time `json:"time"`
	FilesBehind bool      `json:"files_behind,omitempty"`
	Refused     bool      `json:"refused,omitempty"`
}

// endAt judges by the last report. That may be a second old, so work in progress does not count against the service.
func (one *service) endAt(now time.Time) serviceEnd {
	if one.status == nil { // it ran when the agent stopped
		return serviceEnd{Time: now}
	}
	followed := one.word() == mirror.StateOK || one.word() == mirror.StateSyncing
	return serviceEnd{Time: now, FilesBehind: !followed || one.status.GetWaits() != "", Refused: one.failsInPlace()}
}

// Stopped implements fleet.Mirrors.
func (s *Set) Stopped() []*apiv1.StoppedMirror {
	all := s.services.stopped()
	for _, m := range s.pauses.all() {
		all = append(all, m.End.message(m.Prefix))
	}
	return all
}

func (end serviceEnd) message(prefix string) *apiv1.StoppedMirror {
	return &apiv1.StoppedMirror{Prefix: prefix, Since: timestamppb.New(end.Time), FilesBehind: end.FilesBehind, Refused: end.Refused}
}

// maxStoppedUses is how many paths a report names for a stopped template. One that uses more counts for all values.
const maxStoppedUses = 8

func (s *services) stopped() (all []*apiv1.StoppedMirror) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		end := one.End
		if end.Time.IsZero() && one.word() == statePaused { // nothing says how far it had come
			end = serviceEnd{Time: one.identified, FilesBehind: true}
		}
		if end.Time.IsZero() {
			continue
		}
		prefixes := one.Uses
		if len(prefixes) == 0 || len(prefixes) > maxStoppedUses {
			prefixes = []string{cmp.Or(one.singleValue(), one.scope())}
		}
		for _, prefix := range prefixes {
			all = append(all, end.message(prefix))
		}
	}
	return all
}
