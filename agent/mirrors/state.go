package mirrors

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

// state returns that of the mirror, without its changes. It waits neither for the directory nor for the journal.
func (one *Mirror) state() state.Mirror { return one.stateAt(one.Snapshot()) }

// stateAt is state for a snapshot that the caller has taken.
func (one *Mirror) stateAt(now mirror.Snapshot) state.Mirror {
	status := one.complete(now.Status)
	s := state.Mirror{
		Status: mirrorStatus(one.title, one.mode, status), Triggers: triggerStatus(one.triggers), Faults: one.faults(status),
		TriesWith: one.waveSettings().Tests, Commands: one.Commanded(), CommandsTake: one.times.commands, Changed: status.LastChange,
	}
	s.Definition, s.TrialRuns = one.definer.definition(one.template), one.trialRuns()
	s.SharedOutput, s.SharedScope = state.EndOfOutput(status.SharedOutput), status.SharedScope
	s.Status.ProbeMs = one.times.probe.Milliseconds()
	s.Status.ProbeFails = status.ProbeFails != ""
	lockWait := one.lockWait()
	s.Status.LockWait, s.Status.LockReason = lockWait.String(), reasons.Message(lockWait)
	if one.ownLock != nil {
		s.Status.RestartLock = one.ownLock.Prefix()
	}
	s.Last, s.Unsettled = now.Last, now.Unsettled
	s.Status.Verdict = state.VerdictMessage(progress.Overall(s.Unsettled), time.Time{})
	if s.Last.Result == progress.ResultUnknown { // it has not read its journal yet
		s.Status.Verdict = &apiv1.Verdict{}
	}
	s.Unsettled = s.Unsettled[max(0, len(s.Unsettled)-state.MaxUnsettled):]
	s.Status.Unchecked = cmp.Or(status.Omitted, status.Unchecked) // scripts look for both there
	if one.template != nil {
		s.Template, s.Status.PublicError = one.template.TemplateDigest(), cmp.Or(one.template.PublicError(), publicStop(status))
	}
	if status.KeepsVoid {
		s.Status.PublicError = mirror.KeepsVoid + "; " + cmp.Or(s.Status.GetPublicError(), "syncagent status there says why")
	}
	if one.template != nil && len(s.Commands) > 0 { // its triggers know the file, and not the values
		s.Commands = []string{"/"}
	}
	return s
}

// publicStop returns what hosts that may read the prefix of a template learn of its stopped values with a TTL; empty: nothing.
func publicStop(status mirror.Status) string {
	paths := slices.DeleteFunc(slices.Clone(status.Stopped), func(path string) bool { return !record.Covers(status.Prefix, path) })
	if len(paths) == 0 {
		return ""
	}
	return "the file is not up to date, and " + describeStopped(paths) + ": syncagent status there says why"
}

// changesAt returns the changes of a snapshot, without the last good state. For a template it reads the journal, and so may wait for the disk.
func (one *Mirror) changesAt(now mirror.Snapshot) state.Changes {
	return state.Changes{Waiting: one.valuesOf(now.Waiting()), Aside: now.Aside(), Refused: one.refusedValues(now), Unrendered: one.unrendered()}
}

// refusedValues is valuesOf for the refused change. A value that has come since then may be its repair, and is not to blame.
func (one *Mirror) refusedValues(now mirror.Snapshot) []mirror.Planned {
	return now.AsPlanned(one.valuesOf(now.Refused()))
}

// valuesOf returns the values in the store that a change of files follows. For a template they are those that its file was not made
// of; if the template itself was edited on this host, there are none.
func (one *Mirror) valuesOf(change []mirror.Planned) (values []mirror.Planned) {
	if one.template == nil || len(change) == 0 {
		return change
	}
	return one.valuesSince(one.Text().InPlace())
}

// valuesSince returns the values of a template that have changed since one of its texts, without those that are set aside.
func (one *Mirror) valuesSince(text mirror.GoodText) []mirror.Planned {
	return one.Text().WithoutAside(one.template.SinceInPlace(text))
}

// unrendered returns the values that stay out of the text until the template can be rendered again.
func (one *Mirror) unrendered() []mirror.Planned {
	if one.template == nil {
		return nil
	}
	return one.template.Unrendered()
}

// faults returns state.Mirror.Faults. It names the path of a failed command and not the command, which can hold a secret: alarms go to logs,
// to other hosts and to support.
func (one *Mirror) faults(status mirror.Status) map[string]string {
	faults := map[string]string{alarmcode.MirrorUnchecked: status.Unchecked, alarmcode.MirrorTooOpen: status.TooOpen, alarmcode.Services: status.Omitted}
	faults[alarmcode.MirrorUnpublished] = status.StillOpen
	if !one.standsIn { // else it has not read the files
		faults[alarmcode.TriggerFiles] = one.triggerErr
	}
	if one.template != nil {
		faults[alarmcode.MirrorCutOff] = describeKept(one.template.Kept())
		faults[alarmcode.MirrorIncomplete] = DescribeEmptyLists(one.template.EmptyLists())
	}
	faults[alarmcode.ExpiryUnset] = one.describeUnsetExpiry()
	var triggers []trigger.Status
	if one.triggers != nil {
		triggers = one.triggers.Status()
	}
	for _, t := range triggers {
		if t.LastError != "" {
			faults[alarmcode.TriggerFailed] = cmp.Or(faults[alarmcode.TriggerFailed], triggerFailure(t.Path, t.LastError))
		}
	}
	return faults
}

func triggerFailure(path, why string) string {
	return "the command after a change of " + path + ": " + why
}

// maxBehind bounds lastGood for a mirror without waves, so that the reports of a service stay small. No other host asks for its state.
const maxBehind = 1000

// lastGood returns that of a mirror whose changes can wait or be refused.
func (one *Mirror) lastGood() (g state.LastGood) {
	steps, _ := one.Waves()
	if len(steps) == 0 && !one.guarded {
		return g
	}
	if one.Snapshot().Undecided { // it lacks its value only until the mirror of a single file takes its place, and holds nothing back
		return g
	}
	if one.template != nil {
		text, known := one.Text().LastGood()
		if !known {
			return g
		}
		return state.LastGood{Behind: one.template.SinceGood(text), Known: true}
	}
	good, known := one.LastGood()
	if len(steps) == 0 && len(good) > maxBehind {
		return g
	}
	for path, had := range good {
		g.Behind = append(g.Behind, mirror.Planned{Path: path, Had: had})
	}
	g.Known = known
	return g
}

func mirrorStatus(title, mode string, s mirror.Status) *apiv1.Mirror {
	return &apiv1.Mirror{
		Name: title, Prefix: s.Prefix, Dir: s.Dir, Mode: mode, State: string(s.State),
		Files: int64(s.Files), Pending: int64(s.Pending), LastError: s.LastError, LastOutput: s.LastOutput, Replaced: s.Replaced,
		Notes: s.Notes, Waits: s.Waits.String(), Unchecked: s.Unchecked, Cause: s.Cause, Rollouts: state.TakesRollouts(mode),
		Reason: reasons.Message(s.Reason), WaitReason: reasons.Message(s.Waits), Probing: s.Probing, FileMode: uint32(s.FileMode),
	}
}

// triggerStatus returns the status of all triggers of a runner, which may be nil.
func triggerStatus(r *trigger.Runner) (all []*apiv1.Trigger) {
	if r == nil {
		return nil
	}
	for _, t := range r.Status() {
		out := &apiv1.Trigger{
			Path: t.Path, Command: t.Command, Runs: int64(t.Runs), Pending: t.Pending, LastOutput: string(bytes.ToValidUTF8(t.LastOutput, []byte("?"))),
			SplayMs: t.Splay.Milliseconds(),
		}
		if t.Runs > 0 {
			exit := int32(t.LastExit)
			out.LastExit = &exit
		}
		if t.LastExit < 0 { // the command did not start, or was killed, and could not say so itself
			out.LastOutput = strings.TrimSpace(strings.TrimSpace(out.LastOutput) + "\n" + t.LastError)
		}
		all = append(all, out)
	}
	return all
}

func (one *Mirror) trialRuns() int64 {
	if one.triggers == nil {
		return 0
	}
	return one.triggers.TrialRuns()
}

// commandsOf returns the commands that a mirror tests a change with.
func commandsOf(o *mirror.Options) (tests uint32) {
	if len(o.Check) > 0 {
		tests |= state.TestsCheck
	}
	if len(o.Trial) > 0 || !o.Triggers.Empty() {
		tests |= state.TestsCommand
	}
	if len(o.Probe) > 0 {
		tests |= state.TestsProbe
	}
	return tests
}
