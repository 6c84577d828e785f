package mirrorset

import (
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
)

// A trial of the services file stops the services that it changes, when it begins and again for a rollback. To the agent that looks like
// an operator's stop, for which a wait fails at once. So syncagent-services names these services before it stops them. The notice holds
// only for the processes that the agent knows at that moment, so it does not excuse a later stop of their successors.

// trialGrace is how long a wait expects such a service if the end of the trial is never reported. A rollback runs commands before it
// starts the service, so startGrace would be too short.
const trialGrace = 10 * time.Minute

// takeTrialStops notes which services a trial is about to stop. Those that only an earlier list has named get startGrace to report.
func (s *services) takeTrialStops(list *apiv1.TrialStops) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, one := range s.list {
		listed := slices.ContainsFunc(list.GetServices(), func(stopped *apiv1.TrialStops_Service) bool {
			return stopped.GetName() == one.Name && slices.Contains(stopped.GetDirs(), one.Dir)
		})
		switch {
		case listed:
			one.dueBack = now.Add(trialGrace)
		case one.dueBack.Sub(now) > startGrace:
			one.dueBack = now.Add(startGrace)
		}
	}
}

// isStoppedForTrial reports whether a trial has stopped the service, and is expected to start or remove it.
func (one *service) isStoppedForTrial() bool {
	return !one.gone.IsZero() && time.Now().Before(one.dueBack)
}
