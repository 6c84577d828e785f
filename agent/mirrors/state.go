package mirrors

import (
	"cmp"
	"slices"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/alarmcode"
	"syncagent/internal/filter"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
	"syncagent/sync/wave"
)

// A mirror in the agent and a service are described by the same record. Mirror.state makes it, and a service sends it to its agent, see
// state_wire.go. Alarms, --wait and the answers of the waves are functions of these records, and do not know where a mirror runs.

// maxUnsettled is how many changes a state names that have not passed.
const maxUnsettled = 256

// state is a mirror at one moment. Nobody changes what it refers to.
type state struct {
	status   *apiv1.Mirror
	triggers []*apiv1.Trigger
	faults   map[string]string // what is wrong whatever the status says, by the code of its alarm

	last      progress.Verdict   // on the last change that it has tried
	unsettled []progress.Verdict // on the newest changes in place that have not passed, the oldest first
	triesWith uint32             // waveSettings.Tests, also without waves; 0: it does not say
	template  string             // digest of its template; empty: it has none, or does not say
	commands  []string           // the prefixes after whose change it runs on_change or a trigger

	definition                progress.Definition
	sharedOutput, sharedScope string // see mirror.Status
	trialRuns                 int64  // see trigger.Runner.TrialRuns

	commandsTake time.Duration // at most, for one change, by their settings; 0: not known
	changed      time.Time     // when it last changed a file; zero: not since it started

	changes               // see Mirror.changesAt
	paces     []wave.Pace // of the waiting change; see Setup.Paces
	lacksLock bool        // see lockGate.lacks; only in the states for a gate

	// The list of the host adds these, see listed.
	key              string     // see outline.key
	include, exclude []string   // its patterns
	uses             []string   // the paths and prefixes that its template reads
	value            string     // see source
	guarded          bool       // see Mirror.guarded; a service does not say
	gate             *gateState // nil: its changes do not wait for other hosts
	gone             time.Time  // since when its service does not run; zero: it runs
	expected         bool       // with gone: see service.mayStillReport
	stoppedForTrial  bool       // with expected: see service.isStoppedForTrial

	files []fileState // for each path that the caller has asked about
}

// changes are the values that the files of a mirror lack.
type changes struct {
	waiting    []mirror.Planned // for other hosts
	aside      []mirror.Planned // the same, behind a stopped change
	refused    []mirror.Planned
	unrendered []mirror.Planned // see Mirror.unrendered
	good       lastGood
}

// fileState is how far a mirror is with one version of a path. The file of a template counts as that of every value that it uses.
type fileState struct {
	mirror.Progress
	mirrored bool // false: the mirror has no file for the path, and nothing else is set

	// inOldText is the version in the file of a template that lacks the latest text, as live returns it; empty: not known.
	inOldText string
	// unanswered says that a service has yet to answer. The file counts as missing until then.
	unanswered bool
}

// live returns the version of the path that the file has, as in apiv1.FileUse.
func (f *fileState) live() string {
	if f.Missing || f.Unmanaged {
		return cmp.Or(f.inOldText, api.UnknownFile)
	}
	return cmp.Or(kv.VersionText(f.Version), api.NoFile)
}

// runs reports whether the files of the mirror follow the store at present.
func (s *state) runs() bool {
	return !slices.Contains([]mirror.State{mirror.StateHalted, mirror.StateFailing, statePaused, stateGone}, s.word())
}

func (s *state) word() mirror.State { return mirror.State(s.status.GetState()) }

// failsInPlace reports whether a command has failed with the files that the mirror has.
func (s *state) failsInPlace() bool {
	return slices.ContainsFunc(s.unsettled, func(v progress.Verdict) bool { return v.Result == progress.ResultRefused })
}

// scope returns the prefix of all values that the mirror may name, or its commands may print.
func (s *state) scope() string { return scopeOf(s.status.GetMode(), s.status.GetPrefix()) }

// scopeOf is state.scope. A template may lie outside the prefix of its values.
func scopeOf(mode, prefix string) string {
	if mode == api.ModeTemplate {
		return "/"
	}
	return prefix
}

// state returns that of the mirror, without its changes. It waits neither for the directory nor for the journal.
func (one *Mirror) state() state { return one.stateAt(one.Snapshot()) }

// stateAt is state for a snapshot that the caller has taken.
func (one *Mirror) stateAt(now mirror.Snapshot) state {
	status := one.complete(now.Status)
	s := state{
		status: mirrorStatus(one.title, one.mode, status), triggers: triggerStatus(one.triggers), faults: one.faults(status),
		triesWith: one.waveSettings().Tests, commands: one.Commanded(), commandsTake: one.times.commands, changed: status.LastChange,
	}
	s.definition, s.trialRuns = one.definer.definition(one.template), one.trialRuns()
	s.sharedOutput, s.sharedScope = endOfOutput(status.SharedOutput), status.SharedScope
	s.status.ProbeMs = one.times.probe.Milliseconds()
	s.status.ProbeFails = status.ProbeFails != ""
	lockWait := one.lockWait()
	s.status.LockWait, s.status.LockReason = lockWait.String(), reasons.Message(lockWait)
	if one.ownLock != nil {
		s.status.RestartLock = one.ownLock.Prefix()
	}
	s.last, s.unsettled = now.Last, now.Unsettled
	s.status.Verdict = verdictMessage(progress.Overall(s.unsettled), time.Time{})
	if s.last.Result == progress.ResultUnknown { // it has not read its journal yet
		s.status.Verdict = &apiv1.Verdict{}
	}
	s.unsettled = s.unsettled[max(0, len(s.unsettled)-maxUnsettled):]
	s.status.Unchecked = cmp.Or(status.Omitted, status.Unchecked) // scripts look for both there
	if one.template != nil {
		s.template, s.status.PublicError = one.template.TemplateDigest(), cmp.Or(one.template.PublicError(), publicStop(status))
	}
	if status.KeepsVoid {
		s.status.PublicError = mirror.KeepsVoid + "; " + cmp.Or(s.status.GetPublicError(), "syncagent status there says why")
	}
	if one.template != nil && len(s.commands) > 0 { // its triggers know the file, and not the values
		s.commands = []string{"/"}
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
func (one *Mirror) changesAt(now mirror.Snapshot) changes {
	return changes{waiting: one.valuesOf(now.Waiting()), aside: now.Aside(), refused: one.valuesOf(now.Refused()), unrendered: one.unrendered()}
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

// faults returns state.faults. It names the path of a failed command and not the command, which can hold a secret: alarms go to logs,
// to other hosts and to support.
func (one *Mirror) faults(status mirror.Status) map[string]string {
	faults := map[string]string{alarmcode.MirrorUnchecked: status.Unchecked, alarmcode.MirrorTooOpen: status.TooOpen, alarmcode.Services: status.Omitted}
	faults[alarmcode.MirrorUnpublished] = status.StillOpen
	if !one.standsIn { // else it has not read the files
		faults[alarmcode.TriggerFiles] = one.triggerErr
	}
	if one.template != nil {
		faults[alarmcode.MirrorCutOff] = describeKept(one.template.Kept())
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

func (s *state) hasWaves(steps []string) bool {
	return s.gate != nil && slices.Equal(s.gate.Steps, steps) && s.status.GetMode() != string(mirror.ModePush)
}

// onlyValue returns the path of the one value that the patterns of a mirror include; empty: it may have others.
func onlyValue(mode, prefix string, include []string) string {
	name := filter.OnlyName(include)
	if name == "" || mode == api.ModeTemplate {
		return ""
	}
	return record.Join(prefix, name)
}
