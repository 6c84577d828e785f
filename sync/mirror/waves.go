package mirror

import (
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/step"
)

// Turn says what to do about the change that waits, see Options.Waves.
type Turn struct {
	Take bool
	// Confirmed, with Take, says that an operator wants the change: it goes live without a check, and is not rolled back.
	Confirmed bool
	Held      bool   // nothing changes by waiting alone: the state is StateHeld
	Why       string // empty with Take
	Culprit   string // with Held: a path of the write that was refused; empty: not known
}

// Planned is a file that a change would write or remove.
type Planned struct {
	Path    string         // of the source
	Version record.Version // zero: it is removed
	Had     record.Version // of the file now; zero: the mirror has none there
}

// Waiting returns the change that waits for its turn at this moment, in no order.
func (m *Mirror) Waiting() []Planned { return planned(m.gate.Pending().Waiting()) }

// Refused returns the change that the check or the trial refused, for as long as the source shows it, in no order.
func (m *Mirror) Refused() []Planned {
	if p := m.gate.Pending(); p.Refused {
		return planned(p.Files)
	}
	return nil
}

func planned(files map[string]step.Planned) (list []Planned) {
	for _, p := range files {
		list = append(list, Planned(p))
	}
	return list
}

// Waits receives after Waiting or Refused has changed.
func (m *Mirror) Waits() <-chan struct{} { return m.gate.Changed }

// Waves returns Options.Waves and Options.Hold.
func (m *Mirror) Waves() (steps []string, hold time.Duration) { return m.o.Waves, m.o.Hold }

// Commands reports whether the mirror checks a change before it goes live, and whether it runs a command afterwards.
func (m *Mirror) Commands() (check, run bool) {
	return len(m.o.Check) > 0, len(m.o.Trial) > 0 || !m.o.Triggers.Empty()
}

// WaitNoMore has changes go live at once from now on, as nobody can decide about them.
func (m *Mirror) WaitNoMore() {
	m.gate.Open()
	m.gate.Aside.Open()
}

// Decide says what to do about a change that Waiting or Refused returned. It does nothing if the mirror has another change by now.
// Only a confirmation overrides a refusal, or an earlier decision to take the change.
func (m *Mirror) Decide(change []Planned, t Turn) {
	files := make(map[string]step.Planned, len(change))
	for _, p := range change {
		files[record.Relative(m.o.Prefix, p.Path)] = step.Planned(p)
	}
	m.gate.Decide(files, step.Turn(t))
}

// WaitingAside is Waiting for the values with a TTL that are tried on top of the last good state while a change is stopped. For a Composer
// they are values, too.
func (m *Mirror) WaitingAside() []Planned { return planned(m.gate.Aside.Pending().Waiting()) }

// DecideAside is Decide for values that WaitingAside returned.
func (m *Mirror) DecideAside(values []Planned, t Turn) {
	m.gate.Aside.Decide(byPath(values), step.Turn(t))
}

// Release says that some values of the change that waits have had their turn, so that they need not wait for later ones with a TTL.
// For a Composer they are values, too. Call it after Decide. It does nothing for none.
func (m *Mirror) Release(values []Planned) { m.gate.Release(byPath(values)) }

// ReleaseAside is Release for values that WaitingAside returned.
func (m *Mirror) ReleaseAside(values []Planned) { m.gate.Aside.Release(byPath(values)) }

// LiftHolds has values that DecideAside has held wait for a turn again. It replaces the list of the last call.
func (m *Mirror) LiftHolds(values []Planned) { m.gate.LiftHolds(byPath(values)) }

func byPath(values []Planned) map[string]step.Planned {
	all := make(map[string]step.Planned, len(values))
	for _, p := range values {
		all[p.Path] = step.Planned(p)
	}
	return all
}

// RetryRefused has the mirror try its refused change once more, because its cause may have lain outside the files.
func (m *Mirror) RetryRefused() { m.gate.AskRetry() }

// IsStopped reports whether a change is stopped, so that values with a TTL are set aside.
func (m *Mirror) IsStopped() bool {
	j := m.opened()
	return j != nil && j.Stop().On
}

// IsAside reports whether a value that is not live is tried without the stopped change.
func (m *Mirror) IsAside(path string) bool {
	_, aside := m.gate.SetAside()[path]
	return aside
}

// IsLeaving reports whether the last plan takes a value out of a composed file without a turn, as it does after an expiry.
func (m *Mirror) IsLeaving(path string) bool { return m.gate.IsLeaving(path) }

// WithAside returns the progress of a file for one value in it. If that is set aside, the fault of the stopped change is not its own.
func (m *Mirror) WithAside(path string, p Progress) Progress {
	a, aside := m.gate.SetAside()[path]
	if !aside || p.Kind == progress.FaultMirror {
		return p
	}
	p.Aside, p.FaultOf, p.Kind, p.Next = true, a.Planned.Version, progress.FaultLocal, progress.Verdict{Result: progress.ResultUnjudged}
	switch {
	case a.Held != "": // its text may name other paths
		p.Fault, p.Kind = HeldBack+progress.WaitStoppedAside.String(), progress.FaultHeld
	case a.Refusal.Why != "":
		p.Fault, p.Next = a.Refusal.Why, a.Refusal.Verdict()
	case m.kind.composer != nil:
		p.Fault = ""
	}
	return p
}

// HasPlanned reports whether the fault of a composed file can be about a version of one of its values. A value need not change the
// text, so Progress.FaultOf does not tell.
func (m *Mirror) HasPlanned(path string, v record.Version) bool { return m.gate.HasPlanned(path, v) }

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

// LastGoodText is LastGood for a Composer, without the work of parsing its values.
func (m *Mirror) LastGoodText() (text GoodText, known bool) {
	if !m.knowsLastGood() {
		return text, false
	}
	text = m.goodText()
	return text, text.MadeOf != ""
}

func (m *Mirror) knowsLastGood() bool {
	j, state := m.opened(), m.Status().State
	follows := state != StateStarting && state != StateFailing && state != StateHalted
	return j != nil && j.Summary().Fill == journal.Filled && follows
}
