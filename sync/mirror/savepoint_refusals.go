package mirror

import (
	"errors"
	"path/filepath"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/savepoint"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/step"
)

// Restore brings back the journal from before a trial of settings. That knows nothing of the values which the trial has refused, so the
// earlier mirror would load them again. The savepoint therefore carries such refusals over:
//
//	the old files have passed with the new settings   the value is at fault, whatever the commands of the earlier mirror are
//	their probe has not ended                         the earlier mirror finishes it, if it has the same commands
//	they have failed too, or a check has refused      nothing is kept: the settings may be at fault

// KeepRefusals is called before Restore, if the earlier mirror would write the same files as the one that was tried. Only the first call
// that succeeds does anything: after a part of Restore, the journals are the earlier ones.
func (d StateDir) KeepRefusals() error {
	trial, err := d.Trial()
	if err != nil || trial.Refusals.Read {
		return err
	}
	trial.Refusals.Read = true
	err = d.eachJournal(func(path string, j *journal.Journal) error {
		now, oldFiles := j.Summary(), recall[step.OldFiles](statedir.Of(fsys.OS{}, path), oldFilesFile)
		whole, part := step.Handover(now.Refused, oldFiles), step.Handover(now.RefusedPart, oldFiles)
		if now.Refused.Change != "" && now.Refused.Change == trial.Excused { // the earlier journal has its own record of that
			whole = journal.Refusal{}
		}
		if whole.Why != "" || part.Why != "" {
			trial.Refusals = savepoint.Refusals{Read: true, Journal: filepath.Base(path), Whole: whole, Part: part}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.with(func(p *savepoint.Point) error { return p.Record(trial) })
}

// restoreRefusals adds what KeepRefusals has found to the restored journal.
func (d StateDir) restoreRefusals() error {
	trial, unread := d.Trial() // a damaged record must not keep the earlier mirror down
	kept := trial.Refusals
	if unread != nil || kept.Journal == "" {
		return nil //nolint:nilerr // see above
	}
	return d.eachJournal(func(path string, j *journal.Journal) (err error) {
		if filepath.Base(path) != kept.Journal {
			return nil
		}
		state := statedir.Of(fsys.OS{}, path)
		oldFiles := recall[step.OldFiles](state, oldFilesFile)
		step.TakeOver(kept.Whole, oldFiles)
		step.TakeOver(kept.Part, oldFiles)
		remember(state, oldFilesFile, oldFiles)
		if kept.Whole.Why != "" {
			err = j.Refuse(kept.Whole, journal.Record{})
		}
		if kept.Part.Why != "" {
			err = errors.Join(err, j.RefusePart(kept.Part, journal.Record{}))
		}
		return err
	})
}
