package mirrorset

import (
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
)

func TestRunsOfServicesNeverFall(t *testing.T) {
	var s services
	first, next := &service{}, &service{}
	for _, step := range []struct {
		name       string
		one        *service
		isNew      bool
		runs, want int64
	}{
		{"a service that is older than the agent", first, true, 40, 0},
		{"it runs its command", first, false, 43, 3},
		{"it reports no triggers", first, false, 0, 3},
		{"it reports them again", first, false, 44, 4},
		{"its next process", next, true, 0, 4},
		{"that runs its command", next, false, 1, 5},
	} {
		step.one.last.Triggers = []*apiv1.Trigger{{Runs: step.runs}}
		s.countRuns(step.one, step.isNew)
		if s.runs != step.want {
			t.Errorf("%s: %d runs", step.name, s.runs)
		}
	}
}

func TestCommandsOfAServiceThatCanBeRolledBackCount(t *testing.T) {
	var s services
	s.countRuns(&service{last: state.Full{TrialRuns: 2}}, false)
	if s.runs != 2 {
		t.Errorf("%d runs", s.runs)
	}
}
