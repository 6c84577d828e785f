package mirrors

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
)

// A host has one list of its mirrors. Alarms, --wait, rollouts, erasures, commands and the waves read that list, so each of them is written
// once. list_local.go implements it for the mirrors of the configuration, and list_remote.go for services.

// listed is a mirror of this host, wherever it runs. It is safe for concurrent use.
type listed interface {
	// outline says what the mirror is. It is cheap enough to be called for each of many paths.
	outline() outline
	// state says how the mirror is doing. It waits neither for the directory nor for the journal.
	state() state
	// stateWithChanges adds the values that its files lack. It may wait for the disk, see outline.stalled.
	stateWithChanges() state

	// selection returns a test for the paths that its files show, which is quick and takes no lock.
	selection() func(path string) bool
	// mayHave returns the paths and prefixes whose values an erasure must look for in its files. It returns false if the mirror need not
	// be asked at all.
	mayHave() (prefixes []string, ask bool)

	// ask announces calls of file. It does not block.
	ask(filesQuestion)
	// file returns how far it is with a version of a path. If visible is false, that version is a delete.
	file(p progress.PathVersion, visible bool) fileState

	// do carries out a command.
	do(ctx context.Context, c *apiv1.MirrorCommand) (*apiv1.MirrorResult, error)
}

// outline is what a mirror is, as opposed to how it is doing. Nobody changes what it refers to.
type outline struct {
	name     string
	dir      string // or its one file
	key      string // tells it from others whose directories have the same name
	journal  string // empty: it has not opened one yet
	mode     string
	prefix   string    // for a single file, the one above its value
	value    string    // the path of its only value; empty: it may have others
	uses     []string  // the paths and prefixes that its template reads
	lock     string    // the prefix of its restart lock; empty: it has none
	rollouts bool      // its files take the steps of rollouts
	gate     *waveGate // nil: its changes do not wait for other hosts
	paused   bool
	stalled  bool // stateWithChanges might not return, because the disk does not answer

	// service says that it runs in a process of its own. Only then can the other fields be set.
	service       bool
	end           stopPoint // how far it had come when its process ended; zero: it runs
	expected      bool      // see service.mayStillReport
	removed       bool      // see service.removed
	followsGroups bool      // see service.followsGroups
}

func (o *outline) isTemplate() bool { return o.mode == api.ModeTemplate }

// isGone reports whether the mirror is a service that does not run.
func (o *outline) isGone() bool { return !o.end.Time.IsZero() }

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

// filesQuestion asks how far mirrors are with some versions.
type filesQuestion struct {
	of      []progress.PathVersion
	awaited bool                   // somebody waits for the commands, so the default debounce must not delay them
	deleted func() map[string]bool // says which of the versions are deletes, by path. Its first call reads the store
}

// list returns all mirrors of the host, whether or not they run: first those of the configuration, then the services by directory.
func (s *Set) list() []listed { return append(s.current().listed(), s.services.listed()...) }

// outlines returns those of all mirrors.
func (s *Set) outlines() (all []outline) {
	for _, one := range s.list() {
		all = append(all, one.outline())
	}
	return all
}

// states returns those of all mirrors.
func (s *Set) states() (all []state) {
	s.services.refreshNames()
	for _, one := range s.list() {
		all = append(all, one.state())
	}
	return all
}

// ask has all mirrors find out how far they are with some versions. It waits for services for a quarter of a second at most. One that is
// slower has answered when it is asked again.
func (s *Set) ask(of []progress.PathVersion, awaited bool) filesQuestion {
	q := filesQuestion{of: of, awaited: awaited, deleted: sync.OnceValue(func() map[string]bool { return deletesOf(s.o.Store, of) })}
	since := time.Now()
	for _, one := range s.list() {
		one.ask(q)
	}
	s.services.awaitAnswers(of, since)
	return q
}

// Ask implements fleet.Mirrors.
func (s *Set) Ask(list []progress.PathVersion) { s.ask(s.targetsOf(list), false) }

// Hurry implements fleet.Mirrors.
func (s *Set) Hurry(list []progress.PathVersion) { s.ask(s.targetsOf(list), true) }

// alike returns the states of the mirrors that have certain waves and follow the store, with the memories of their gates and their files
// for some versions. Without any, they have their changes. It waits for services for a quarter of a second at most.
func (s *Set) alike(steps []string, of []progress.PathVersion) (all []state) {
	q := s.ask(of, false)
	for _, one := range s.list() {
		if one.outline().gate == nil {
			continue
		}
		var files []fileState
		for _, p := range of {
			files = append(files, one.file(p, !q.deleted()[p.Path]))
		}
		read := one.state
		if len(of) == 0 {
			read = one.stateWithChanges
		}
		now := read()
		now.files = files
		if now.hasWaves(steps) {
			s.waves.memory.complete(now.gate)
			all = append(all, now)
		}
	}
	return all
}

// Shown returns the prefixes and paths whose values the files of this host show or publish.
func (s *Set) Shown() (prefixes []string) {
	for _, one := range s.outlines() {
		prefixes = append(prefixes, one.shown()...)
	}
	slices.Sort(prefixes)
	return slices.Compact(prefixes)
}

// Selection is Shown with the patterns of the mirrors: it returns a test for single paths, which is quick and takes no lock.
func (s *Set) Selection() func(path string) bool {
	var tests []func(path string) bool
	for _, one := range s.list() {
		tests = append(tests, one.selection())
	}
	return func(path string) bool {
		return slices.ContainsFunc(tests, func(takes func(string) bool) bool { return takes(path) })
	}
}

// SingleValues implements fleet.Mirrors.
func (s *Set) SingleValues() map[string]string {
	values := map[string]string{}
	for _, one := range s.outlines() {
		if one.value != "" {
			values[one.name] = one.value
		}
	}
	return values
}
