package mirror

import (
	"maps"
	"slices"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
)

// Turn says what to do about the change that waits, see Options.Waves.
type Turn struct {
	Take bool
	// Confirmed, with Take, says that an operator wants the change: it goes live without a check, and is not rolled back.
	Confirmed bool
	Held      bool   // nothing changes by waiting alone: the state is StateHeld
	Why       string // empty with Take
}

// Planned is a file that a change would write or remove.
type Planned struct {
	Path    string         // of the source
	Version record.Version // zero: it is removed
	Had     record.Version // of the file now; zero: the mirror has none there
}

// pendingChange is the change that is not live because it waits for its turn or was refused. The zero value is none.
type pendingChange struct {
	files    map[string]Planned // by relative path
	refused  bool
	decision Turn // about exactly these versions
}

// is reports whether a change has the same versions.
func (c *pendingChange) is(files map[string]Planned) bool {
	return maps.EqualFunc(c.files, files, func(a, b Planned) bool { return a.Version == b.Version })
}

// waiting returns the files that wait for their turn.
func (c *pendingChange) waiting() map[string]Planned {
	if c.refused {
		return nil
	}
	return c.files
}

// Waiting returns the change that waits for its turn at this moment, in no order.
func (m *Mirror) Waiting() []Planned {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.pending.waiting()))
}

// Refused returns the change that the check or the trial refused, for as long as the source shows it, in no order.
func (m *Mirror) Refused() []Planned {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.pending.refused {
		return nil
	}
	return slices.Collect(maps.Values(m.pending.files))
}

// Waits receives after Waiting or Refused has changed.
func (m *Mirror) Waits() <-chan struct{} { return m.waitsChanged }

// Waves returns Options.Waves and Options.Hold.
func (m *Mirror) Waves() (steps []string, hold time.Duration) { return m.o.Waves, m.o.Hold }

// Commands reports whether the mirror checks a change before it goes live, and whether it runs a command afterwards.
func (m *Mirror) Commands() (check, run bool) {
	return len(m.o.Check) > 0, len(m.o.Trial) > 0 || !m.o.Triggers.Empty()
}

// WaitNoMore has changes go live at once from now on, as nobody can decide about them.
func (m *Mirror) WaitNoMore() {
	m.waitsForNobody.Store(true)
	pause.Wake(m.wake)
}

// Decide says what to do about a change that Waiting or Refused returned. It does nothing if the mirror has another change by now.
// Only a confirmation overrides a refusal, or an earlier decision to take the change.
func (m *Mirror) Decide(change []Planned, t Turn) {
	files := make(map[string]Planned, len(change))
	for _, p := range change {
		files[record.Relative(m.o.Prefix, p.Path)] = p
	}
	t.Confirmed = t.Confirmed && t.Take
	m.mu.Lock()
	defer m.mu.Unlock()
	c := &m.pending
	if len(files) > 0 && c.is(files) && c.decision != t && (t.Confirmed || !c.refused && !c.decision.Take) {
		c.decision = t
		pause.Wake(m.wake)
	}
}

// turn returns the decision about the change in a plan, and shows the change to Waiting or Refused if it may not go live. A change
// keeps its turn when it is tried again. If anything is added to it, all of it waits.
func (sp *stepper) turn(all parts, digest string, refused bool) Turn {
	s := sp.s
	files, cleared := make(map[string]Planned, len(all.change)), true
	for _, i := range all.change {
		files[i.Path] = Planned{Path: s.desired.absolute(i.Path), Version: nextVersion(i), Had: i.Base.Version}
		had, ok := s.m.cleared[i.Path]
		cleared = cleared && ok && had.Version == nextVersion(i)
	}
	now := s.j.Summary()
	free := !s.usesWaves || s.m.waitsForNobody.Load() || s.filler.fills || cleared || now.Refusals.Whole.Change == digest

	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	t := Turn{Why: "it has just come"}
	if s.m.pending.is(files) && len(files) > 0 {
		t = s.m.pending.decision
	}
	switch {
	case all.accepted:
		t = Turn{Take: true, Confirmed: true}
	case free && !t.Confirmed:
		t = Turn{Take: true}
	}
	next := pendingChange{files, refused, t}
	if t.Confirmed || t.Take && !refused {
		s.m.cleared, next = files, pendingChange{}
		if s.m.pending.refused && s.m.pending.is(files) { // it counts as refused until it has succeeded
			next = pendingChange{files: files, refused: true}
		}
	}
	sp.pending = next
	s.m.setPendingLocked(next)
	return t
}

// clearPending says that no change waits or is refused.
func (sp *stepper) clearPending() {
	s := sp.s
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	sp.pending = pendingChange{}
	s.m.setPendingLocked(sp.pending)
}

func (m *Mirror) setPendingLocked(c pendingChange) {
	if !maps.Equal(m.pending.files, c.files) || m.pending.refused != c.refused {
		pause.Wake(m.waitsChanged)
	}
	m.pending = c
}
