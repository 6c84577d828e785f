package step

import (
	"context"
	"errors"
	"maps"
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// The journal names a refused state, and each backend that comes or goes makes another one. This file keeps which values were refused.

// refusedValues are the values of a step that a command has refused. The zero value is none.
type refusedValues struct {
	values valueSet
	why    journal.Refusal
}

// RefusalOf returns why a version of a value was refused, as of the last plan; false if it was not.
func (g *Gate) RefusalOf(path string, v record.Version) (journal.Refusal, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.refused.values[path]
	return g.refused.why, ok && p.Version == v
}

// publishRefused tells the gate which values of a composed file are refused. That is open while other values may have been the cause.
func (s *Stepper) publishRefused(all parts, whole step) {
	var now refusedValues
	stop := s.o.Journal.Stop()
	open := slices.ContainsFunc(all.aside, func(d difference) bool { return stop.Values[d.Path].Suspect })
	if s.o.Composer != nil && stop.On && !open {
		if why, refused := s.recordedRefusal(whole); refused {
			now = refusedValues{setOf(all.differences), why}
		}
	}
	s.o.Gate.mu.Lock()
	defer s.o.Gate.mu.Unlock()
	s.o.Gate.refused = now
}

// refusedRollout is a rollout that a command has refused. It is exempt, so it would be in every step that follows. Once a value with a TTL
// needs such a step, it becomes the stopped change instead, unless a value without a TTL waits.
type refusedRollout struct {
	refusedValues
	joined bool
}

// cause returns why for a step, unless that belongs to the change now.
func (r *refusedRollout) cause(why Cause, p Planned) (none Cause) {
	if (why == Rollout || why == Missed) && r.joined && r.values.has(p) {
		return none
	}
	return why
}

// noteRollout takes in the refusal of a step, if it has one. A rollout is to blame only if no change is in that step.
func (s *Stepper) noteRollout(all parts, st step) {
	if len(all.rollout) == 0 || st.change != "" {
		return
	}
	if why, refused := s.recordedRefusal(st); refused {
		why.Commands = s.digestCommands()
		s.rollout = refusedRollout{refusedValues: refusedValues{setOf(all.rollout), why}}
	}
}

// divideWithRollout is divide, with a refused rollout in the change if it is time for that.
func (s *Stepper) divideWithRollout(ctx context.Context, items []plan.Item) (parts, error) {
	all, err := s.divide(ctx, items)
	refused := slices.ContainsFunc(all.rollout, func(d difference) bool { return s.rollout.values.has(d.Planned) })
	if err != nil || !refused {
		return all, err
	}
	stop := s.o.Journal.Stop()
	stopped, _ := separate(all.differences, stop)
	othersWait := slices.ContainsFunc(stopped, func(d difference) bool { return !d.expires })
	needsStep := all.expired || len(all.differences) > 0
	if othersWait || !needsStep { // a retry of the rollout would bring the others in without their turn
		return all, nil
	}
	// Backends that shared a step with the rollout have been blamed for it. Only those stay stopped that have failed on their own.
	maps.DeleteFunc(stop.Values, func(_ string, v journal.StoppedValue) bool { return v.Version == "" })
	s.rollout.joined = true
	all, err = s.divide(ctx, items)
	all.inherited = s.rollout.why
	return all, errors.Join(err, s.o.Journal.SetStop(journal.Stop{On: true, Values: stop.Values}))
}
