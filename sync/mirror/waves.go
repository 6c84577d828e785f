package mirror

import (
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/step"
)

// With Options.Waves, a change waits until the caller lets it through. The caller reads a Snapshot, asks other hosts about what waits in
// it, and answers with a Decision. It repeats that after Changed has received, and whenever the other hosts have come further.

// Decision is the answer to a Snapshot.
type Decision struct {
	// Change is about Snapshot.Waiting, and Aside about Snapshot.Aside.
	Change, Aside Ruling
	// Lifted are values that an earlier Aside has held, and that are to wait for a turn again. It replaces the list of the last decision.
	Lifted []Planned
	// Retry has the mirror try its refused change once more, because the cause may have lain outside the files.
	Retry bool
}

// Ruling is the part of a Decision that concerns one list of a Snapshot. The zero value changes nothing.
type Ruling struct {
	// About is that list. The mirror ignores Turn if other versions wait by now, or if it has been told to take these already.
	About []Planned
	Turn  Turn
	// Released are values that have had their turn, and need not wait for later ones with a TTL. For a Composer they are values, and not
	// its file.
	Released []Planned
}

// Turn says what to do about the change that waits, see Options.Waves.
type Turn struct {
	Take    bool
	Held    bool          // nothing changes by waiting alone: the state is StateHeld
	Why     holdup.Reason // zero with Take
	Culprit string        // with Held: a path of the write that was refused; empty: not known
}

// Decide tells the mirror what to do about the changes that wait. It does not block.
func (m *Mirror) Decide(d Decision) {
	if d.Retry {
		m.gate.AskRetry()
	}
	m.gate.Decide(m.byFile(d.Change.About), d.Change.Turn.forGate())
	m.gate.Release(byPath(d.Change.Released))
	m.gate.LiftHolds(byPath(d.Lifted))
	m.gate.Aside.Decide(byPath(d.Aside.About), d.Aside.Turn.forGate())
	m.gate.Aside.Release(byPath(d.Aside.Released))
}

func (t Turn) forGate() step.Turn {
	return step.Turn{Take: t.Take, Held: t.Held, Why: t.Why, Culprit: t.Culprit}
}

// byFile returns a change by the relative paths of its files.
func (m *Mirror) byFile(change []Planned) map[string]step.Planned {
	files := make(map[string]step.Planned, len(change))
	for _, p := range change {
		files[record.Relative(m.o.Prefix, p.Path)] = step.Planned(p)
	}
	return files
}

func byPath(values []Planned) map[string]step.Planned {
	all := make(map[string]step.Planned, len(values))
	for _, p := range values {
		all[p.Path] = step.Planned(p)
	}
	return all
}

// WaitNoMore has changes go live at once from now on, as nobody can decide about them.
func (m *Mirror) WaitNoMore() {
	m.gate.Open()
	m.gate.Aside.Open()
}

// Waves returns Options.Waves and Options.Hold.
func (m *Mirror) Waves() (steps []string, hold time.Duration) { return m.o.Waves, m.o.Hold }

// LastGood returns the paths at which the last good state of the directory differs from the source, with their versions in that
// state; a zero version is no file. A version is good once the trial and all triggers have succeeded with it. For a Composer it
// returns all values of the last good text instead. It returns false if the mirror has no such state, or does not follow the source.
func (m *Mirror) LastGood() (versions map[string]record.Version, known bool) {
	if !m.knowsLastGood() {
		return nil, false
	}
	if m.kind.composer != nil {
		g := m.goodText()
		return g.Values().Shown(), g.MadeOf != ""
	}
	good := m.opened().LastGood()
	versions = map[string]record.Version{}
	for _, p := range m.gate.Unproven() {
		versions[p.Path] = p.Had
	}
	for path, a := range m.gate.SetAside() {
		versions[path] = a.Had
	}
	for path, g := range good {
		versions[record.Join(m.o.Prefix, path)] = g.Version
	}
	return versions, true
}

func (m *Mirror) knowsLastGood() bool {
	j, state := m.opened(), m.Status().State
	follows := state != StateStarting && state != StateFailing && state != StateHalted
	return j != nil && j.Summary().Fill == journal.Filled && follows
}
