package journal

import (
	"encoding/json"
	"strings"

	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
)

// Every value of a composed file changes that one file, so its verdict alone would be open for as long as backends come and go. Like a
// file, each value therefore belongs to the change that touched it last. Its path is that of the source, which no file has: it begins
// with a slash.

// changedValues returns the paths at which two texts of plan.Base.MadeOf differ.
func changedValues(before, after string) (paths []string) {
	if before == after {
		return nil
	}
	var was, is map[string]string
	_, _ = json.Unmarshal([]byte(before), &was), json.Unmarshal([]byte(after), &is) // an empty text is no values
	for path, v := range is {
		if v != was[path] && strings.HasPrefix(path, "/") {
			paths = append(paths, path)
		}
		delete(was, path)
	}
	for path, v := range was {
		if v != "" && strings.HasPrefix(path, "/") {
			paths = append(paths, path)
		}
	}
	return paths
}

// moveValues gives values to the change of their file, if the journal still has that.
func (all *changes) moveValues(file string, values []string) {
	if c := all.of[file]; c != nil {
		for _, path := range values {
			all.move(path, c)
		}
	}
}

// VerdictOnValue returns the verdict on the change that brought a value into a composed file, or took it out. It is unknown unless the
// file has that version.
func (j *Journal) VerdictOnValue(file string, v record.Version, path string) (unknown progress.Verdict) {
	j.mu.Lock()
	defer j.mu.Unlock()
	c := j.state.changes.of[file]
	namesValues := c != nil && len(c.Paths) > 1 // a change of an earlier release does not
	if j.state.base[file].Version != v || (!namesValues && j.state.changes.of[path] == nil) {
		return unknown
	}
	return j.state.verdictOf(path)
}
