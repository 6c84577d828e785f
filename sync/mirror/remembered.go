package mirror

import (
	"encoding/json"
	"maps"

	"syncagent/sync/mirror/internal/statedir"
)

// Some findings outlast a restart in small files beside the journal, each with a JSON object. The mirror works without them, so their
// errors are ignored.

// recall returns what remember has saved. It is empty, but not nil, if the file is missing or damaged.
func recall[V any](state statedir.State, file string) map[string]V {
	all := map[string]V{}
	var saved map[string]V
	text, err := state.ReadFile(file)
	if err == nil && json.Unmarshal(text, &saved) == nil {
		maps.Copy(all, saved)
	}
	return all
}

// remember saves findings, or removes their file if there are none.
func remember[V any](state statedir.State, file string, all map[string]V) {
	if len(all) == 0 {
		_ = state.RemoveFile(file)
		return
	}
	text, err := json.Marshal(all)
	if err == nil {
		_ = state.WriteFile(file, text)
	}
}
