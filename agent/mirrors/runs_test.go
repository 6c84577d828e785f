package mirrors

import (
	"context"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/sync/trigger"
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
		step.one.triggers = []*apiv1.Trigger{{Runs: step.runs}}
		s.countRuns(step.one, step.isNew)
		if s.runs != step.want {
			t.Errorf("%s: %d runs", step.name, s.runs)
		}
	}
}

func TestCommandsThatCanBeRolledBackCount(t *testing.T) {
	one := &Mirror{triggers: trigger.New(trigger.Options{})}
	succeeds := func(context.Context, trigger.Command, []byte, []string) trigger.Result { return trigger.Result{} }
	for range 2 {
		one.triggers.Try(t.Context(), trigger.Command{Args: []string{"reload"}, Timeout: time.Minute}, succeeds, []trigger.Change{{Path: "/a"}})
	}
	reported, err := stateOf((&state{status: &apiv1.Mirror{}, trialRuns: one.trialRuns()}).message(), time.Now())
	var s services
	s.countRuns(&service{state: reported}, false)
	if inAgent := runsOf([]*Mirror{one}); err != nil || inAgent != 2 || s.runs != 2 {
		t.Errorf("%d runs in the agent, %d in a service, %v", inAgent, s.runs, err)
	}
}
