package mirror

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Turn says what to do about the change that waits, see Options.Waves.
type Turn struct {
	Take bool
	Held bool   // nothing changes by waiting alone: the state is StateHeld
	Why  string // empty with Take
}

// Planned is a file that a change would write or remove.
type Planned struct {
	Path    string         // of the source
	Version record.Version // zero: it is removed
	Had     record.Version // of the file now; zero: the mirror has none there
}

// waits is the change that waits for its turn. The zero value is none.
type waits struct {
	files    map[string]Planned // by path
	decision Turn               // about exactly these
}

// Waiting returns what waits for its turn at this moment, in no order.
func (m *Mirror) Waiting() []Planned {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.waits.files))
}

// Waits receives after something else waits than before.
func (m *Mirror) Waits() <-chan struct{} { return m.waitsChanged }

// Waves returns Options.Waves and Options.Hold.
func (m *Mirror) Waves() (steps []string, hold time.Duration) { return m.o.Waves, m.o.Hold }

// WaitNoMore has changes go live at once from now on, as nobody can decide about them.
func (m *Mirror) WaitNoMore() {
	m.waitsForNobody.Store(true)
	pause.Wake(m.wake)
}

// Decide says what to do about a change that Waiting returned. It does nothing if another one waits by now, or if this one may be
// taken already.
func (m *Mirror) Decide(change []Planned, t Turn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	same := len(change) == len(m.waits.files) && !slices.ContainsFunc(change, func(p Planned) bool {
		return m.waits.files[record.Relative(m.o.Prefix, p.Path)] != p
	})
	if same && len(change) > 0 && !m.waits.decision.Take && m.waits.decision != t {
		m.waits.decision = t
		pause.Wake(m.wake)
	}
}

// holdForWave takes the changes out of the plan that have to wait for this host's turn. They stay dirty, so the next pass looks
// again. Repairs do not wait, nor do changes that were cleared before and failed, nor confirmed removals.
func (s *session) holdForWave(ctx context.Context, p *plan.Plan, confirmed layout.Set) {
	if !s.usesWaves || s.m.waitsForNobody.Load() {
		s.waits = waits{}
		return
	}
	maps.DeleteFunc(s.m.cleared, func(path string, _ record.Version) bool { return !s.pending(path) })
	change := map[string]Planned{}
	for _, i := range p.Changes() {
		next := Planned{Path: s.desired.absolute(i.Path), Had: i.Base.Version}
		if i.HasDesired {
			next.Version = i.Desired.Version
		}
		taken, had := s.m.cleared[i.Path]
		repairs := i.HasDesired && i.HasBase && next.Version == next.Had
		if !repairs && !confirmed[i.Path] && !(had && taken == next.Version) {
			change[i.Path] = next
		}
	}
	s.waits = s.m.waitingPart(change, s.first)
	s.first = false
	if len(s.waits.files) > 0 {
		p.DropChanges(func(i plan.Item) bool { _, waits := change[i.Path]; return waits })
	} else if len(change) > 0 {
		for path, next := range change {
			s.m.cleared[path] = next.Version
		}
		s.m.o.Triggers.Changing(ctx)
	}
}

// pending reports whether a path is not as wanted, as far as the session knows.
func (s *session) pending(path string) bool {
	_, dirty := s.dirty[path]
	_, failing := s.failing[path]
	return dirty || failing
}

// waitingPart returns the part of a change that has to wait: all of it or nothing.
func (m *Mirror) waitingPart(change map[string]Planned, first bool) waits {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !maps.Equal(m.waits.files, change) {
		m.waits = waits{change, Turn{Why: "it has just come"}}
		pause.Wake(m.waitsChanged)
	}
	if first || m.waits.decision.Take {
		m.waits = waits{}
	}
	return m.waits
}
