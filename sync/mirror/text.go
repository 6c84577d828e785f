package mirror

import (
	"slices"

	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// Text answers questions about the file of a Composer, and about the single values in it. Unlike a Snapshot, its methods read the present
// state, and may wait for a write to the journal.
type Text struct{ m *Mirror }

// Text is for a mirror whose source is a Composer.
func (m *Mirror) Text() Text { return Text{m} }

// InPlace returns the state that the file has now, whether or not it has proved good yet.
func (t Text) InPlace() GoodText {
	j := t.m.opened()
	if j == nil {
		return GoodText{}
	}
	b, _ := j.Base(t.m.o.File)
	return GoodText{Version: b.Version, MadeOf: b.MadeOf}
}

// LastGood is Mirror.LastGood without the work of parsing the values.
func (t Text) LastGood() (text GoodText, known bool) {
	if !t.m.knowsLastGood() {
		return text, false
	}
	text = t.m.goodText()
	return text, text.MadeOf != ""
}

// HasPlanned reports whether the fault of the file can be about a version of one of its values. A value need not change the text, so
// Progress.FaultOf does not tell.
func (t Text) HasPlanned(path string, v record.Version) bool { return t.m.gate.HasPlanned(path, v) }

// WithoutAside removes the values from a list that are no part of a stopped change. These are tried without it, or leave the file without
// a turn, as they do after an expiry.
func (t Text) WithoutAside(values []Planned) []Planned {
	j, gate := t.m.opened(), t.m.gate
	stopped := j != nil && j.Stop().On
	return slices.DeleteFunc(values, func(p Planned) bool {
		mayBeSetAside := stopped && gate.HasPlanned(p.Path, p.Had) // it has come since the last plan, perhaps during a probe
		leaves := stopped && p.Version.IsZero() && gate.IsLeaving(p.Path)
		_, isAside := gate.SetAside()[p.Path]
		return mayBeSetAside || leaves || isAside
	})
}

// WithAside returns the progress of the file for one value in it. If that is set aside, the fault of the stopped change is not its own.
func (t Text) WithAside(path string, p Progress) Progress { return t.m.withAside(path, p) }

// WithVerdictOn returns the progress of a composed file for a value that it has, or has dropped. If that has passed, it waits for no
// trial of a later text, and keeps its proof unless the file in place is refused or was made by another template.
func (t Text) WithVerdictOn(path string, p Progress) Progress {
	j := t.m.opened()
	if j == nil || p.Verdict.Result == progress.ResultRefused {
		return p
	}
	own := j.VerdictOnValue(t.m.o.File, p.Version, path)
	proves := own.Result == progress.ResultPassed && (own.InTurn || p.Trial)
	edited := p.Verdict.InTurn && p.Verdict.Template != own.Template
	if proves && !edited {
		p.Verdict, p.Trial = own, false
	}
	p.SameText = j.KeptText(path)
	return p
}

// AwaitsProbe reports whether the last good text has come back during the probe of another one, and has not passed the probe since.
func (t Text) AwaitsProbe() bool { return t.m.postponed.textBack.Load() }

// WithRefusalOf returns the progress of a composed file for a version of a value that it lacks. If that was refused, it stays so in
// every text with other backends. Why is the fault to report.
func (t Text) WithRefusalOf(path string, v record.Version, why string, p Progress) Progress {
	if r, refused := t.m.gate.RefusalOf(path, v); refused && p.Fault.IsZero() {
		p.Fault, p.Kind, p.Next = holdup.Fault(why), progress.FaultLocal, verdictOnAbsent(r.Verdict())
	}
	return p
}
