package mirrors

import (
	"cmp"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
	"syncagent/internal/alarmcode"
	"syncagent/internal/filter"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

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

	paces []wave.Pace // of the change that waits in a service; see Setup.Paces

	// The list of the host adds these.
	key              string    // see outline.key
	include, exclude []string  // its patterns
	uses             []string  // the paths and prefixes that its template reads
	value            string    // see source
	guarded          bool      // see Mirror.guarded; a service does not say
	gated            bool      // its changes wait for other hosts
	rounds           int       // with gated: how many steps its waves have in this network
	gone             time.Time // since when its service does not run; zero: it runs
	expected         bool      // with gone: see service.mayStillReport
	stoppedForTrial  bool      // with expected: see service.isStoppedForTrial
}

// fullState is a state with the changes of the same moment. Reading these may wait for the disk, so most callers do without them.
type fullState struct {
	state
	changes
	lacksLock bool // a change waits, and the mirror lacks its restart lock. A mirror tells that only to its gates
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

// onlyValue returns the path of the one value that the patterns of a mirror include; empty: it may have others.
func onlyValue(mode, prefix string, include []string) string {
	name := filter.OnlyName(include)
	if name == "" || mode == api.ModeTemplate {
		return ""
	}
	return record.Join(prefix, name)
}

// source returns the part of the store by which other hosts know the mirror: the path of a service's single value, or else the prefix.
func (s *state) source() string { return cmp.Or(s.value, s.status.GetPrefix()) }

// faultCodes are the alarms that state.faults raises.
var faultCodes = []string{
	alarmcode.MirrorUnchecked, alarmcode.MirrorTooOpen, alarmcode.MirrorUnpublished, alarmcode.MirrorCutOff, alarmcode.ExpiryUnset,
	alarmcode.Services, alarmcode.TriggerFiles, alarmcode.TriggerFailed,
}

// takesRollouts reports whether the files of a mirror take the steps of rollouts. Those of a mirror that publishes are its own.
func takesRollouts(mode string) bool {
	return mode != string(mirror.ModePush) && mode != string(mirror.ModeBoth)
}

// statePaused is the state of a mirror that the configuration keeps from running.
const statePaused = mirror.State(fleet.MirrorPaused)

// stateGone is the state of a mirror whose service does not run.
const stateGone = "gone"

// sumRuns returns how often some triggers have run.
func sumRuns(triggers []*apiv1.Trigger) (runs int64) {
	for _, t := range triggers {
		runs += t.GetRuns()
	}
	return runs
}
