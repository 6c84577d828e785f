package step

import (
	"context"

	"syncagent/internal/record"
)

// FoundAccepted reports whether FindCauses has found a path that an operator has accepted for all hosts.
func (s *Stepper) FoundAccepted() bool {
	for _, why := range s.causes {
		if why == Accepted {
			return true
		}
	}
	return false
}

// ForceIfAccepted makes the step under way a forced one, if an operator has accepted all paths of its change for all hosts since it
// began. The caller must know that the source still shows that change. If the source does not answer, the next plan asks again.
func (s *Stepper) ForceIfAccepted(ctx context.Context) bool {
	had := s.replacedByTrial()
	if len(had) == 0 {
		return false
	}
	explain := s.o.Dir.Causes
	if s.o.Composer != nil {
		explain = s.o.Composer.Explain
	}
	causes, err := explain(ctx, had)
	if err != nil {
		return false
	}
	for path := range had {
		if causes[path] != Accepted {
			return false
		}
	}
	s.step.forced = true
	return true
}

// replacedByTrial returns the versions before the change on trial, by the source's paths. For a Composer they are those of values.
func (s *Stepper) replacedByTrial() map[string]record.Version {
	had := map[string]record.Version{}
	change := s.o.Gate.OnTrial()
	if s.o.Composer == nil || len(change) == 0 {
		for _, p := range change {
			had[p.Path] = p.Had
		}
		return had
	}
	text := s.step.items[0]
	before, now := ParseValues(text.Base.MadeOf).Shown(), ParseValues(text.Desired.MadeOf).Shown()
	for _, values := range []map[string]record.Version{before, now} {
		for path := range values {
			if before[path] != now[path] {
				had[path] = before[path]
			}
		}
	}
	return had
}
