package mirror

import (
	"errors"
	"maps"
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/trigger"
)

// restoreTriggers hands the triggers what they have yet to see or have given up on, and drops the runs of those that are gone.
func (m *Mirror) restoreTriggers(j *journal.Journal) (err error) {
	triggers := m.o.Triggers
	for name, f := range j.GaveUp() {
		var changes []trigger.Change
		for path, write := range f.Paths {
			changes = append(changes, trigger.Change{Path: record.Join(m.o.Prefix, path), Write: write})
		}
		triggers.RestoreGaveUp(name, f.Why, changes)
		if !triggers.Has(name) {
			err = errors.Join(err, j.Append(journal.Record{Ran: &journal.Ran{Trigger: name, Dropped: true}}))
		}
	}
	for name, marks := range j.Due() {
		var changes []trigger.Change
		dropped := journal.Ran{Trigger: name, Dropped: true}
		for path, k := range marks {
			changes = append(changes, trigger.Change{Path: record.Join(m.o.Prefix, path), Write: k.Write})
			dropped.Seq = max(dropped.Seq, k.Seq)
		}
		switch {
		case name == owedName && len(m.o.Trial) > 0:
		case len(m.o.Trial) > 0 && !triggers.Has(name): // the trigger has become the command
			owed := journal.NewMarks(owedName, slices.Collect(maps.Keys(marks)), dropped.Seq)
			err = errors.Join(err, j.Append(journal.Record{Due: owed, Ran: &dropped}))
		case triggers.Empty(): // the marks stay until there are triggers again
			err = errors.Join(err, j.Tried(dropped))
		case name != owedName && triggers.Has(name):
			triggers.Restore(name, dropped.Seq, changes)
		case name == trigger.Unread, name == owedName: // their files can be read now, or the command has become a trigger
			err = errors.Join(err, j.Append(journal.Record{Due: m.o.marksFor(changes, dropped.Seq), Ran: &dropped}))
			triggers.Notify(dropped.Seq, changes)
		default:
			err = errors.Join(err, j.Append(journal.Record{Ran: &dropped}))
		}
	}
	return err
}

// marksFor returns the marks that ask all triggers which cover some changes for a run.
func (o *Options) marksFor(changes []trigger.Change, seq uint64) (marks []journal.DueMark) {
	for _, c := range changes {
		for _, name := range o.Triggers.Covering(c.Path) {
			marks = append(marks, journal.DueMark{Trigger: name, Path: record.Relative(o.Prefix, c.Path), Seq: seq, Write: c.Write})
		}
	}
	return marks
}

// ran returns the callback that records in the journal what a trigger has seen.
func (o *Options) ran(j *journal.Journal) trigger.Done {
	return func(name string, seq uint64) {
		ran := journal.Ran{Trigger: name, Seq: seq, Failed: o.Triggers.GaveUp(name)}
		if err := j.Append(journal.Record{Ran: &ran}); err != nil {
			o.Log.Warn("a finished trigger run could not be noted, it may run again after a restart", "trigger", name,
				"error", err)
		}
	}
}
