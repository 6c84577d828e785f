package journal

import (
	"maps"

	"syncagent/internal/record"
)

// Rollout says what a rollout has done to a path. A zero version is no value.
type Rollout struct {
	Before, During record.Version
	Hides          bool // the store has another version than Before, which was pending
}

type rolloutFile struct {
	Path   string `json:"path"` // of the source
	Before string `json:"before"`
	During string `json:"during"`
	Hides  bool   `json:"hides,omitempty"`
}

// Rollouts returns a copy of what SetRollouts has recorded. It is not nil.
func (j *Journal) Rollouts() map[string]Rollout {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.state.rollouts)
}

// SetRollouts records all paths that rollouts have changed, by the source's paths. It writes nothing if they are the same as before.
func (j *Journal) SetRollouts(all map[string]Rollout) error {
	if maps.Equal(all, j.Rollouts()) {
		return nil
	}
	return j.Append(rolloutsRecord(all))
}

func rolloutsRecord(all map[string]Rollout) Record {
	files := make([]rolloutFile, 0, len(all))
	for path, r := range all {
		files = append(files, rolloutFile{path, r.Before.String(), r.During.String(), r.Hides})
	}
	return Record{Rollouts: &files}
}

// parseRollouts decodes the rollouts in a record. If the record has none, it returns before unchanged.
func parseRollouts(files *[]rolloutFile, before map[string]Rollout) (map[string]Rollout, error) {
	if files == nil {
		return before, nil
	}
	all := make(map[string]Rollout, len(*files))
	for _, f := range *files {
		had, _, err := record.ParseVersion(f.Before)
		if err != nil {
			return nil, err
		}
		during, _, err := record.ParseVersion(f.During)
		if err != nil {
			return nil, err
		}
		all[f.Path] = Rollout{had, during, f.Hides}
	}
	return all, nil
}
