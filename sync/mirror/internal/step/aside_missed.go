package step

import (
	"context"
	"slices"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// A host that has missed a rollout may also have missed a write that the rollout needs, and a later one that needs the rollout. Then
// neither the rollout nor the change passes alone. So a mirror that refuses the change also tries both together. They stay separate
// otherwise: a bad rollout must not hold back a repair.

// joinHeld moves a missed rollout that another host has refused into the change that this mirror has refused. The rollout has not run
// here, so together they wait for a turn. The next write separates them again.
func (s *Stepper) joinHeld(stop journal.Stop, stopped, aside []difference) (change, others []difference) {
	held, others := partition(aside, func(d difference) bool {
		v, isStopped := stoppedAlone(stop, d)
		return d.missed && isStopped && v.Held != ""
	})
	if len(stopped) == 0 || len(held) == 0 {
		return stopped, aside
	}
	change = slices.Concat(stopped, held)
	refused := s.o.Journal.Summary().Refused.Change
	if refused != s.digestChange(stopped) && refused != s.digestChange(change) {
		return stopped, aside
	}
	return change, others
}

// advanceTogether tries the change with a missed rollout, if this mirror has refused each of them. Both have had their turn. The rollout
// stays aside meanwhile, so that its refusal still stops other hosts. It reports whether it has taken a step.
func (s *Stepper) advanceTogether(ctx context.Context, p plan.Plan, all parts, whole step) (more bool, err error) {
	stop := s.o.Journal.Stop()
	missed, others := partition(all.aside, func(d difference) bool {
		v, isStopped := stoppedAlone(stop, d)
		return d.missed && isStopped && v.Refusal.Why != ""
	})
	if len(missed) == 0 || s.tried.together || !s.Held().IsZero() {
		return false, nil
	}
	st := step{aside: true, change: s.digestChange(slices.Concat(all.differences, missed))}
	why := stop.Values[missed[0].Path]
	_, refused := s.recordedRefusal(whole)
	if !refused || why.Refusal.Change == st.change || (s.o.MayRun != nil && !s.o.MayRun()) {
		return false, nil
	}
	s.tried.together = true
	if s.o.Composer != nil {
		i := all.change[0]
		text, ok, err := s.o.Composer.Compose(ctx, all.valuesWithout(ParseValues(i.Desired.MadeOf), others))
		if err != nil || !ok {
			return false, err
		}
		i.Desired = text
		st.items = []plan.Item{i}
	} else {
		staysAside := pathsOf(others)
		st.items = slices.DeleteFunc(p.Changes(), func(i plan.Item) bool { return staysAside[s.absolute(i.Path)] })
	}
	if err := s.applyPart(ctx, p, st); err != nil {
		return true, err
	}
	if s.refusal == "" {
		s.tried.refusal, s.tried.whole = "", false // the next whole step ends the stop
		return true, nil
	}
	why.Refusal.Change = st.change // until the change is another one, or the rollout is retried
	return true, s.stopAlone(missed, why)
}
