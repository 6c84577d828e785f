package mirrorcmd

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/alarmcode"
	"syncagent/internal/firstsync"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
	"syncagent/sync/trigger"
)

const (
	reportWait  = 3 * time.Second // a service that starts reports at least every second
	statusEvery = 100 * time.Millisecond
	longSplay   = time.Minute // the command waits for a splay of up to this
)

// noteService says how a service is that cmd has just started, and what has become of its first commands. It fails if the service
// cannot write its files or one of those commands fails, although the service stays installed and tries again.
func noteService(cmd *cobra.Command, env *cli.Env, s *unit.Service, settings spec.Entry, target claim) error {
	ctx, start := cmd.Context(), time.Now()
	given := cmd.Flags().Changed
	hasCommand := given("on-change") || given("triggers-dir") || given("probe")
	awaitsCommand := hasCommand && time.Duration(changeOf(settings).Splay) <= longSplay
	commandTime, probing := timeOfCommands(settings), false
	for {
		r, err := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
		if err != nil {
			return err
		}
		if r.GetNotSynced() {
			env.Warn("%s runs, but leaves %s as it is for now: %s", s.Unit(), s.To, firstsync.Cause)
			return failsOnceSynced(s, target)
		}
		m, limit := runningAt(r, target.path), reportWait
		if m != nil {
			if isExcused(m, target) {
				env.Warn("%s runs, but is %s: %s", s.Unit(), m.GetState(), m.GetLastError())
				return nil
			}
			known, err := noteOutcome(env, s, m, ownTriggers(cmd, r, m), awaitsCommand)
			if known {
				return err
			}
		}
		waits := m.GetWaits() != "" || m.GetLockWait() != ""
		if m != nil && !waits { // waves and locks depend on other hosts
			limit += commandTime
		}
		if awaitsCommand && !probing && m.GetProbing() {
			env.Note("%s runs; waiting for its probe", s.Unit())
			probing = true
		}
		if time.Since(start) > limit && m.GetLockWait() != "" {
			env.Note("%s runs, and %s", s.Unit(), m.GetLockWait())
			return nil
		}
		if time.Since(start) > limit {
			env.Note("%s runs; `syncagent status` shows its state", s.Unit())
			return nil
		}
		if !pause.For(ctx, statusEvery) {
			return ctx.Err()
		}
	}
}

// failsOnceSynced returns the failure that awaits a service whose agent is down, or has not reached its network; nil if none is known.
func failsOnceSynced(s *unit.Service, target claim) error {
	if err := target.fault(); err != nil {
		return serviceFails("%s cannot work: %v", s.Unit(), err)
	}
	return nil
}

// checkWritable returns why a mirror cannot write its files. Without the name of the host, it may not know where they go.
func checkWritable(m *mirrors.Mirror) error {
	if selfpath.In(m.Status().Dir) {
		return nil
	}
	return m.CheckWritable()
}

// isExcused reports whether the files of a service differ from the store through no fault of the service: its template waits for values,
// another host has stopped the change, or the settings let local edits stay.
func isExcused(m *apiv1.Mirror, target claim) bool {
	switch m.GetCause() {
	case alarmcode.CauseStopped, alarmcode.CauseDrifted:
		return true
	case alarmcode.CauseUnrendered:
		return target.lacksValues
	}
	return false
}

func changeOf(settings spec.Entry) spec.ChangeConfig {
	if t, isTemplate := settings.(*spec.Template); isTemplate {
		return t.ChangeConfig
	}
	return settings.(*spec.Mirror).ChangeConfig
}

// timeOfCommands returns how long the commands of a service may take, by their settings, until its first change has passed or is taken
// back. With a long splay, only the check counts.
func timeOfCommands(settings spec.Entry) (all time.Duration) {
	change := changeOf(settings)
	var triggers []trigger.Spec
	if m, isMirror := settings.(*spec.Mirror); isMirror && m.TriggersDir != "" {
		triggers, _ = trigger.Load(m.TriggersDir) // the invalid ones have been named
	}
	timeout := cmp.Or(time.Duration(change.Timeout), trigger.DefaultTimeout)
	if len(change.Check) > 0 {
		all += 2 * timeout // before and after the files are in place
	}
	if time.Duration(change.Splay) > longSplay {
		return all
	}
	var loading time.Duration
	if len(change.OnChange) > 0 {
		loading = timeout
	}
	for _, t := range triggers { // they run side by side
		loading = max(loading, t.DebounceMin+cmp.Or(t.Timeout, timeout))
	}
	loading += time.Duration(change.Debounce.Min)
	if len(change.Probe) > 0 { // the application may need a timeout to come up, and the last run may hang
		loading += cmp.Or(time.Duration(change.Hold), mirror.DefaultHold) + 2*timeout
	}
	if change.Rollback || len(change.Probe) > 0 {
		loading *= 2 // after a failure, they run for the old files too
	}
	return all + time.Duration(change.Splay) + loading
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

// noteOutcome prints the state of a service, and returns its failure. It prints nothing while the service is on its way.
func noteOutcome(env *cli.Env, s *unit.Service, m *apiv1.Mirror, triggers []*apiv1.Trigger, awaitsCommand bool) (known bool, failure error) {
	state, verdict := mirror.State(m.GetState()), m.GetVerdict()
	refused := verdict.GetResult() == apiv1.Verdict_RESULT_REFUSED
	unrun := slices.ContainsFunc(triggers, func(t *apiv1.Trigger) bool { return t.GetPending() && t.GetRuns() == 0 })
	switch {
	case state == mirror.StateStarting, state == mirror.StateSyncing:
		return false, nil
	case state != mirror.StateOK:
		noteOutput(env, m.GetLastOutput())
		return true, serviceFails("%s runs, but is %s: %s", s.Unit(), state, m.GetLastError())
	case awaitsCommand && (unrun || verdict.GetResult() == apiv1.Verdict_RESULT_OPEN):
		return false, nil
	case refused && !unrun: // else it is about the earlier command
		noteOutput(env, m.GetLastOutput())
		for _, t := range triggers {
			if t.GetLastExit() != 0 {
				noteOutput(env, t.GetLastOutput())
			}
		}
		return true, serviceFails("%s runs and has written %s, but its command fails: %s", s.Unit(), s.To, verdict.GetWhy())
	case unrun:
		env.Note("%s runs and has written %s; its command runs after the splay, and `syncagent status` shows the result", s.Unit(), s.To)
	case m.GetFiles() == 0 && m.GetMode() == string(mirror.ModePull):
		env.Note("%s runs; nothing that this host may read lies below %s yet", s.Unit(), s.From)
	default:
		env.Note("%s runs, and %s is up to date", s.Unit(), s.To)
	}
	if m.GetFiles() == 0 {
		unit.NoteNoValue(env.Note, s.To)
	}
	return true, nil
}

func serviceFails(format string, args ...any) error {
	return api.Errorf("partly", format, args...).
		WithHint("the service stays installed; remove the cause, or repeat this command with other flags")
}

func noteOutput(env *cli.Env, output string) {
	for line := range strings.Lines(strings.TrimSpace(output)) {
		env.Warn("output: %s", strings.TrimSuffix(line, "\n"))
	}
}
