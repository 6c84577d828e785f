package mirrors

import (
	"context"
	"log/slog"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/sync/trigger"
)

// Syncagent mirror --once runs one command after the other. That of --on-change can rely on what the triggers have done.
func TestOnChangeOfTheCommandLineRunsLast(t *testing.T) {
	m, err := New(&config.MirrorConfig{Prefix: "/p", Dir: t.TempDir(), OnChange: []string{"restart"}}, Source{}, Setup{
		StateDir: t.TempDir(), Triggers: []trigger.Spec{{Name: "a", Path: "/p", Command: "prepare"}}, Log: quiet(), Shell: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	if all := m.triggers.Status(); len(all) != 2 || all[1].Command != "restart" {
		t.Errorf("%+v", all)
	}
}

func TestCommandsThatCanBeRolledBackCount(t *testing.T) {
	one := &Mirror{triggers: trigger.New(trigger.Options{})}
	succeeds := func(context.Context, trigger.Command, []byte, []string) trigger.Result { return trigger.Result{} }
	for range 2 {
		one.triggers.Try(t.Context(), trigger.Command{Args: []string{"reload"}, Timeout: time.Minute}, succeeds, []trigger.Change{{Path: "/a"}})
	}
	reported, err := state.OfReport((&state.Full{Status: &apiv1.Mirror{}, TrialRuns: one.trialRuns()}).Message(), time.Now())
	if inAgent := NewLocal(one, Agent{}).TriggerRuns(); err != nil || inAgent != 2 || reported.TrialRuns != 2 {
		t.Errorf("%d runs in the agent, %d in a service, %v", inAgent, reported.TrialRuns, err)
	}
}

// A command that cannot say itself why it failed has the reason beside what it printed.
func TestStatusOfACommandThatWasKilled(t *testing.T) {
	t.Parallel()
	r := trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "a", Path: "/p", Command: "echo begun; sleep 60", Timeout: 3 * time.Second}}})
	r.Notify(1, []trigger.Change{{Path: "/p/x"}})
	if r.RunPending(t.Context(), nil) == nil {
		t.Fatal("it did not fail")
	}
	if got := triggerStatus(r)[0].GetLastOutput(); got != "begun\nrun command: timed out after 3s (if it needs longer, raise `timeout` or --command-timeout)" {
		t.Errorf("output %q", got)
	}
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }
