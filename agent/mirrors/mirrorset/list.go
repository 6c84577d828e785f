package mirrorset

import (
	"context"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
)

// A host has one list of its mirrors. Alarms, --wait, rollouts, erasures, commands and the waves read that list, so each of them is written
// once. list_local.go implements it for the mirrors of the configuration, and list_remote.go for services.

// listed is a mirror of this host, wherever it runs. It is safe for concurrent use.
type listed interface {
	// Outline says what the mirror is. It is cheap enough to be called for each of many paths.
	Outline() state.Outline
	// Its state, its files and its gate.
	gates.Mirror

	// Selection returns a test for the paths that its files show, which is quick and takes no lock.
	Selection() func(path string) bool
	// MayHave returns the paths and prefixes whose values an erasure must look for in its files. It returns false if the mirror need not
	// be asked at all.
	MayHave() (prefixes []string, ask bool)

	// Ask announces calls of File. It does not block.
	Ask(filesQuestion)

	// Do carries out a command.
	Do(ctx context.Context, c *apiv1.MirrorCommand) (*apiv1.MirrorResult, error)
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
func (s *Set) outlines() []state.Outline {
	list := s.list()
	all := make([]state.Outline, len(list))
	for i, one := range list {
		all[i] = one.Outline()
	}
	return all
}

// states returns those of all mirrors.
func (s *Set) states() (all []state.Mirror) {
	s.services.refreshNames()
	for _, one := range s.list() {
		all = append(all, one.State())
	}
	return all
}

// ask has all mirrors find out how far they are with some versions. It waits for services for a quarter of a second at most. One that is
// slower has answered when it is asked again.
func (s *Set) ask(of []progress.PathVersion, awaited bool) {
	q := filesQuestion{of: of, awaited: awaited, deleted: sync.OnceValue(func() map[string]bool { return state.DeletesOf(s.o.Store, of) })}
	s.services.forgetVanished() // a wait may follow the removal at once
	since := time.Now()
	for _, one := range s.list() {
		one.Ask(q)
	}
	s.services.awaitAnswers(of, since)
}

// Ask implements fleet.Mirrors.
func (s *Set) Ask(list []progress.PathVersion) { s.ask(s.targetsOf(list), false) }

// Hurry implements fleet.Mirrors.
func (s *Set) Hurry(list []progress.PathVersion) { s.ask(s.targetsOf(list), true) }

// Shown returns the prefixes and paths whose values the files of this host show or publish.
func (s *Set) Shown() (prefixes []string) {
	for _, one := range s.outlines() {
		prefixes = append(prefixes, one.Shown()...)
	}
	slices.Sort(prefixes)
	return slices.Compact(prefixes)
}

// Selection is Shown with the patterns of the mirrors: it returns a test for single paths, which is quick and takes no lock.
func (s *Set) Selection() func(path string) bool {
	var tests []func(path string) bool
	for _, one := range s.list() {
		tests = append(tests, one.Selection())
	}
	return func(path string) bool {
		return slices.ContainsFunc(tests, func(takes func(string) bool) bool { return takes(path) })
	}
}

// SingleValues implements fleet.Mirrors.
func (s *Set) SingleValues() map[string]string {
	values := map[string]string{}
	for _, one := range s.outlines() {
		if one.Value != "" {
			values[one.Name] = one.Value
		}
	}
	return values
}
