package mirrorset

import (
	"slices"

	"syncagent/agent/mirrors/internal/state"
)

// TriggerRuns implements fleet.Mirrors. Prometheus takes any fall of a counter for a restart from zero, so the runs of a mirror
// still count after it has ended.
func (s *Set) TriggerRuns() int64 {
	s.services.mu.Lock()
	ofServices := s.services.runs
	s.services.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	return ofServices + s.endedRuns + runsOf(s.now.list)
}

// countRuns adds the new runs in the state of a service to the total. The runs in its first report may be from before the agent's start,
// and do not count. The caller holds mu.
func (s *services) countRuns(one *service, first bool) {
	runs := max(one.runs, state.SumRuns(one.last.Triggers)+one.last.TrialRuns)
	if !first {
		s.runs += runs - one.runs
	}
	one.runs = runs
}

// without returns the mirrors of a group that another one does not have.
func (g *group) without(other *group) []*local {
	return slices.DeleteFunc(slices.Clone(g.list), func(one *local) bool { return slices.Contains(other.list, one) })
}

func runsOf(mirrors []*local) (runs int64) {
	for _, one := range mirrors {
		runs += one.TriggerRuns()
	}
	return runs
}
