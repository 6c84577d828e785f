package mirrors

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// outline is what a mirror is, as opposed to how it is doing. Nobody changes what it refers to.
type outline struct {
	name     string
	dir      string // or its one file
	key      string // tells it from others whose directories have the same name
	journal  string // empty: it has not opened one yet
	mode     string
	prefix   string   // for a single file, the one above its value
	value    string   // the path of its only value; empty: it may have others
	uses     []string // the paths and prefixes that its template reads
	lock     string   // the prefix of its restart lock; empty: it has none
	rollouts bool     // its files take the steps of rollouts
	paused   bool
	stalled  bool // a fullState might not come, because the disk does not answer

	// service says that it runs in a process of its own. Only then can the other fields be set.
	service       bool
	end           stopPoint // how far it had come when its process ended; zero: it runs
	expected      bool      // it does not run, but is expected back: after a restart of its host or agent, or from a trial
	removed       bool      // its unit was removed, so its end is no fault
	followsGroups bool      // it is the follower of the services of groups, and runs or is about to
}

func (o *outline) isTemplate() bool { return o.mode == api.ModeTemplate }

// scope is state.scope.
func (o *outline) scope() string { return scopeOf(o.mode, o.prefix) }

// shown returns the prefixes and paths whose values its files show or publish.
func (o *outline) shown() []string {
	if o.isTemplate() {
		return o.uses
	}
	return []string{o.prefix}
}

// reads is shown without the neighbours of a single value.
func (o *outline) reads() []string {
	if o.isTemplate() {
		return o.uses
	}
	return []string{cmp.Or(o.value, o.prefix)}
}

// isGone reports whether the mirror is a service that does not run.
func (o *outline) isGone() bool { return !o.end.Time.IsZero() }

// stopPoint is how far a service or a paused mirror had come when it stopped. Its alarm cannot say that: it comes later, and
// anew with each start of the agent.
type stopPoint struct {
	Time        time.Time `json:"time"`
	FilesBehind bool      `json:"files_behind,omitempty"`
	Refused     bool      `json:"refused,omitempty"`
}

func (end stopPoint) message(prefix string) *apiv1.StoppedMirror {
	return &apiv1.StoppedMirror{Prefix: prefix, Since: timestamppb.New(end.Time), FilesBehind: end.FilesBehind, Refused: end.Refused}
}

// below returns a test for the paths at or below some prefixes.
func below(prefixes []string) func(path string) bool {
	return func(path string) bool { return record.AnyCovers(prefixes, path) }
}
