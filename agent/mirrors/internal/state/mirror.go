package state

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

// MaxUnsettled is how many changes a state names that have not passed.
const MaxUnsettled = 256

// Mirror is a mirror at one moment. Nobody changes what it refers to.
type Mirror struct {
	Status   *apiv1.Mirror
	Triggers []*apiv1.Trigger
	Faults   map[string]string // what is wrong whatever the status says, by the code of its alarm

	Last      progress.Verdict   // on the last change that it has tried
	Unsettled []progress.Verdict // on the newest changes in place that have not passed, the oldest first
	TriesWith uint32             // WaveSettings.Tests, also without waves; 0: it does not say
	Template  string             // digest of its template; empty: it has none, or does not say
	Commands  []string           // the prefixes after whose change it runs on_change or a trigger

	Definition                progress.Definition
	SharedOutput, SharedScope string // see mirror.Status
	TrialRuns                 int64  // see trigger.Runner.TrialRuns

	CommandsTake time.Duration // at most, for one change, by their settings; 0: not known
	Changed      time.Time     // when it last changed a file; zero: not since it started

	Paces []wave.Pace // of the change that waits in a service; see Setup.Paces in package mirrors

	// The list of the host adds these.
	Key              string    // see Outline.Key
	Include, Exclude []string  // its patterns
	Uses             []string  // the paths and prefixes that its template reads
	Value            string    // the path of its only value, if it is a service; see Source
	Guarded          bool      // a change can wait or be refused; a service does not say
	Gated            bool      // its changes wait for other hosts
	Rounds           int       // with Gated: how many steps its waves have in this network
	Gone             time.Time // since when its service does not run; zero: it runs
	Expected         bool      // with Gone: see Outline.Expected
	StoppedForTrial  bool      // with Expected: a trial of the services file has stopped it
}

// Full is a Mirror with the changes of the same moment. Reading these may wait for the disk, so most callers do without them.
type Full struct {
	Mirror
	Changes
	LacksLock bool // a change waits, and the mirror lacks its restart lock. A mirror tells that only to its gates
}

// Runs reports whether the files of the mirror follow the store at present.
func (s *Mirror) Runs() bool {
	return !slices.Contains([]mirror.State{mirror.StateHalted, mirror.StateFailing, Paused, Gone}, s.Word())
}

// Word returns the state in its status, such as ok or held.
func (s *Mirror) Word() mirror.State { return mirror.State(s.Status.GetState()) }

// FailsInPlace reports whether a command has failed with the files that the mirror has.
func (s *Mirror) FailsInPlace() bool {
	return slices.ContainsFunc(s.Unsettled, func(v progress.Verdict) bool { return v.Result == progress.ResultRefused })
}

// Scope returns the prefix of all values that the mirror may name, or its commands may print.
func (s *Mirror) Scope() string { return scopeOf(s.Status.GetMode(), s.Status.GetPrefix()) }

// scopeOf is Mirror.Scope. A template may lie outside the prefix of its values.
func scopeOf(mode, prefix string) string {
	if mode == api.ModeTemplate {
		return "/"
	}
	return prefix
}

// OnlyValue returns the path of the one value that the patterns of a mirror include; empty: it may have others.
func OnlyValue(mode, prefix string, include []string) string {
	name := filter.OnlyName(include)
	if name == "" || mode == api.ModeTemplate {
		return ""
	}
	return record.Join(prefix, name)
}

// Source returns the part of the store by which other hosts know the mirror: the path of a service's single value, or else the prefix.
func (s *Mirror) Source() string { return cmp.Or(s.Value, s.Status.GetPrefix()) }

// FaultCodes are the alarms that Mirror.Faults raises.
var FaultCodes = []string{
	alarmcode.MirrorUnchecked, alarmcode.MirrorTooOpen, alarmcode.MirrorUnpublished, alarmcode.MirrorCutOff, alarmcode.ExpiryUnset,
	alarmcode.Services, alarmcode.TriggerFiles, alarmcode.TriggerFailed,
	alarmcode.MirrorIncomplete, // for an empty list of a template; the state raises it for all other causes
}

// TakesRollouts reports whether the files of a mirror take the steps of rollouts. Those of a mirror that publishes are its own.
func TakesRollouts(mode string) bool {
	return mode != string(mirror.ModePush) && mode != string(mirror.ModeBoth)
}

// Paused is the state of a mirror that the configuration keeps from running.
const Paused = mirror.State(fleet.MirrorPaused)

// Gone is the state of a mirror whose service does not run.
const Gone = "gone"

// SumRuns returns how often some triggers have run.
func SumRuns(triggers []*apiv1.Trigger) (runs int64) {
	for _, t := range triggers {
		runs += t.GetRuns()
	}
	return runs
}
