package mirrorcmd

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/crdtstore/record"
	"syncagent/internal/firstsync"
	"syncagent/internal/pause"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

const (
	reportWait  = 3 * time.Second // a service reports at least every second
	commandWait = trigger.DefaultTimeout + reportWait
)

// noteService says how a service is that cmd has just started, and what has become of its first command. Target is its directory or file.
// A failure there is a warning: the service is installed, and tries again.
func noteService(cmd *cobra.Command, env *cli.Env, s *unit.Service, target string) error {
	ctx, start := cmd.Context(), time.Now()
	given := cmd.Flags().Changed
	awaitsCommand := (given("on-change") || given("triggers-dir")) && !given("splay")
	for {
		r, err := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
		if err != nil {
			return err
		}
		if r.GetNotSynced() {
			env.Warn("%s runs, but leaves %s as it is for now: %s", s.Unit(), s.To, firstsync.Cause)
			return nil
		}
		m, limit := runningAt(r, target), reportWait
		if m != nil && noteOutcome(env, s, m, ownTriggers(cmd, r, m), awaitsCommand) {
			return nil
		}
		waits := m.GetWaits() != "" || m.GetLockWait() != ""
		if m != nil && awaitsCommand && !waits && !given("probe") { // waves, locks and probes take their time on purpose
			limit = commandWait
		}
		if time.Since(start) > limit && m.GetLockWait() != "" {
			env.Note("%s runs, and %s", s.Unit(), m.GetLockWait())
			return nil
		}
		if time.Since(start) > limit {
			env.Note("%s runs; `syncagent status` shows its state", s.Unit())
			return nil
		}
		if !pause.For(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// runningAt returns the mirror of a directory or file; nil if none runs.
func runningAt(status *apiv1.StatusResponse, target string) *apiv1.Mirror {
	for _, m := range slices.Backward(status.GetMirrors()) { // services come after the mirrors of the agent
		if m.GetDir() == target && m.GetState() != "gone" {
			return m
		}
	}
	return nil
}

// ownTriggers returns the triggers that fit the flags of a service. The status does not say whose each one is.
func ownTriggers(cmd *cobra.Command, status *apiv1.StatusResponse, m *apiv1.Mirror) []*apiv1.Trigger {
	commands := []string{cmd.Flags().Lookup("on-change").Value.String()}
	if dir, _ := cmd.Flags().GetString("triggers-dir"); dir != "" { // render lacks the flag
		specs, _ := trigger.Load(dir) // the invalid ones have been named
		for _, spec := range specs {
			commands = append(commands, cmp.Or(spec.Command, strings.Join(spec.Args, " ")))
		}
	}
	return slices.DeleteFunc(slices.Clone(status.GetTriggers()), func(t *apiv1.Trigger) bool {
		concerns := record.Overlap(t.GetPath(), m.GetPrefix()) || record.Covers(t.GetPath(), m.GetDir()) // that of a template has its directory
		return !concerns || !slices.Contains(commands, t.GetCommand())
	})
}

// noteOutcome prints the state of a service. It prints nothing and returns false while the service is on its way.
func noteOutcome(env *cli.Env, s *unit.Service, m *apiv1.Mirror, triggers []*apiv1.Trigger, awaitsCommand bool) bool {
	state, verdict := mirror.State(m.GetState()), m.GetVerdict()
	unrun := slices.ContainsFunc(triggers, func(t *apiv1.Trigger) bool { return t.GetPending() && t.GetRuns() == 0 })
	switch {
	case state == mirror.StateStarting, state == mirror.StateSyncing:
		return false
	case state != mirror.StateOK:
		env.Warn("%s runs, but is %s: %s", s.Unit(), state, m.GetLastError())
		noteOutput(env, m.GetLastOutput())
	case awaitsCommand && (unrun || verdict.GetResult() == apiv1.Verdict_RESULT_OPEN):
		return false
	case verdict.GetResult() == apiv1.Verdict_RESULT_REFUSED && !unrun: // else it is about the earlier command
		env.Warn("%s runs and has written %s, but its command fails: %s", s.Unit(), s.To, verdict.GetWhy())
		noteOutput(env, m.GetLastOutput())
		for _, t := range triggers {
			if t.GetLastExit() != 0 {
				noteOutput(env, t.GetLastOutput())
			}
		}
	case m.GetFiles() == 0 && m.GetMode() == string(mirror.ModePull):
		env.Note("%s runs; nothing that this host may read lies below %s yet", s.Unit(), s.From)
	default:
		env.Note("%s runs, and %s is up to date", s.Unit(), s.To)
	}
	if state == mirror.StateOK && m.GetFiles() == 0 {
		unit.NoteNoValue(env, s.From, s.To)
	}
	return true
}

func noteOutput(env *cli.Env, output string) {
	for line := range strings.Lines(strings.TrimSpace(output)) {
		env.Warn("output: %s", strings.TrimSuffix(line, "\n"))
	}
}
