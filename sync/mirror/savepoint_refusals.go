package mirror

import (
	"encoding/json"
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

// keptRefusals is SettingsTrial.Refusals.
type keptRefusals struct {
	Journal string          `json:"journal,omitempty"` // the name of the one that has them; empty: there are none
	Whole   journal.Refusal `json:"whole,omitzero"`
	Part    journal.Refusal `json:"part,omitzero"`
}

// KeepRefusals is called before Restore, if the earlier mirror would write the same files as the one that was tried. Only the first call
// that succeeds does anything: after a part of Restore, the journals are the earlier ones.
func (d StateDir) KeepRefusals() error {
	trial, err := d.Trial()
	if err != nil || trial.Refusals != "" {
		return err
	}
	var kept keptRefusals
	err = d.eachJournal(func(path string, j *journal.Journal) error {
		now, oldFiles := j.Summary(), recall[step.OldFiles](statedir.Of(fsys.OS{}, path), oldFilesFile)
		whole, part := step.Handover(now.Refused, oldFiles), step.Handover(now.RefusedPart, oldFiles)
		if now.Refused.Change != "" && now.Refused.Change == trial.Excused { // the earlier journal has its own record of that
			whole = journal.Refusal{}
		}
		if whole.Why != "" || part.Why != "" {
			kept = keptRefusals{Journal: filepath.Base(path), Whole: whole, Part: part}
		}
		return nil
	})
	if err != nil {
		return err
	}
	text, err := json.Marshal(kept)
	if err != nil {
		return err
	}
	trial.Refusals = string(text)
	return d.with(func(p *savepoint.Point) error { return p.Record(trial) })
}

// restoreRefusals adds what KeepRefusals has found to the restored journal.
func (d StateDir) restoreRefusals() error {
	var kept keptRefusals
	trial, _ := d.Trial()                             // a damaged record must not keep the earlier mirror down
	_ = json.Unmarshal([]byte(trial.Refusals), &kept) // it is empty without KeepRefusals
	if kept.Journal == "" {
		return nil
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
