package state

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// Outline is what a mirror is, as opposed to how it is doing. Nobody changes what it refers to.
type Outline struct {
	Name     string
	Dir      string // or its one file
	Key      string // tells it from others whose directories have the same name
	Journal  string // empty: it has not opened one yet
	Mode     string
	Prefix   string   // for a single file, the one above its value
	Value    string   // the path of its only value; empty: it may have others
	Uses     []string // the paths and prefixes that its template reads
	Lock     string   // the prefix of its restart lock; empty: it has none
	Rollouts bool     // its files take the steps of rollouts
	Paused   bool
	Stalled  bool // its disk does not answer, so reading a Full might not end

	// Service says that it runs in a process of its own. Only then can the other fields be set.
	Service       bool
	End           StopPoint // how far it had come when its process ended; zero: it runs
	Expected      bool      // it does not run, but is expected back: after a restart of its host or agent, or from a trial
	Removed       bool      // its unit was removed, so its end is no fault
	FollowsGroups bool      // it is the follower of the services of groups, and runs or is about to
}

// IsTemplate reports whether the mirror renders a template.
func (o *Outline) IsTemplate() bool { return o.Mode == api.ModeTemplate }

// Scope is Mirror.Scope.
func (o *Outline) Scope() string { return scopeOf(o.Mode, o.Prefix) }

// Shown returns the prefixes and paths whose values its files show or publish.
func (o *Outline) Shown() []string {
	if o.IsTemplate() {
		return o.Uses
	}
	return []string{o.Prefix}
}

// Reads is Shown without the neighbours of a single value.
func (o *Outline) Reads() []string {
	if o.IsTemplate() {
		return o.Uses
	}
	return []string{cmp.Or(o.Value, o.Prefix)}
}

// IsGone reports whether the mirror is a service that does not run.
func (o *Outline) IsGone() bool { return !o.End.Time.IsZero() }

// StopPoint is how far a service or a paused mirror had come when it stopped. Its alarm cannot say that: it comes later, and
// anew with each start of the agent.
type StopPoint struct {
	Time        time.Time `json:"time"`
	FilesBehind bool      `json:"files_behind,omitempty"`
	Refused     bool      `json:"refused,omitempty"`
}

// Message returns what other hosts learn of the values below a prefix.
func (end StopPoint) Message(prefix string) *apiv1.StoppedMirror {
	return &apiv1.StoppedMirror{Prefix: prefix, Since: timestamppb.New(end.Time), FilesBehind: end.FilesBehind, Refused: end.Refused}
}

// Below returns a test for the paths at or below some prefixes.
func Below(prefixes []string) func(path string) bool {
	return func(path string) bool { return record.AnyCovers(prefixes, path) }
}
