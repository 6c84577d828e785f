package mirrors

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	"syncagent/internal/progress"
)

// endSilent ends the processes that have not reported for too long, and saves all ends.
func (s *services) endSilent(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, one := range s.list {
		kept := reportKept
		if one.removed && !one.reportsHeld() { // that process is meant to run, and may be as slow as any other
			kept = removedKept
		}
		if one.gone.IsZero() && now.Sub(one.seen) > kept {
			s.ended(id)
			one.gone = one.seen // it hangs since then
			one.End.Time = one.seen
		}
	}
	s.save()
}

// states returns that of each service, ordered by directory, with its last answers about some versions.
func (s *services) states(of []progress.PathVersion) (all []state) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rename()
	inOrder := func(a, b *service) int { return cmp.Or(cmp.Compare(a.Dir, b.Dir), cmp.Compare(a.Journal, b.Journal)) }
	for _, one := range slices.SortedFunc(maps.Values(s.list), inOrder) {
		now := one.state
		now.key = one.memoryName()
		now.uses = one.Uses
		now.expected = one.mayStillReport()
		now.stoppedForTrial = one.isStoppedForTrial()
		now.include, now.exclude = one.Include, one.Exclude
		if path := one.singleValue(); path != "" {
			now.uses = []string{path}
		}
		now.status = proto.CloneOf(now.status)
		now.addGate(one.gate)
		now.status.Name, now.status.Service = one.shownAs, ""
		if one.shownAs != one.Dir {
			now.status.Service = one.shownAs
		}
		for _, p := range of {
			now.files = append(now.files, one.file(p))
		}
		all = append(all, now)
	}
	return all
}

// shown returns the prefixes and paths whose values the files of all services show, also of those that do not run.
func (s *services) shown() (prefixes []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		if one.Mode == api.ModeTemplate {
			prefixes = append(prefixes, one.Uses...)
		} else {
			prefixes = append(prefixes, one.Prefix)
		}
	}
	return prefixes
}

// gates returns the gate of each service. A service without waves has a nil gate.
func (s *services) gates() (all []*waveGate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		all = append(all, one.gate)
	}
	return all
}
