package journal

import (
	"encoding/json"
	"maps"
	"strings"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Every value of a composed file changes that one file, so its verdict alone would be open for as long as backends come and go. Like a
// file, each value therefore belongs to the change that touched it last. Its path is that of the source, which no file has: it begins
// with a slash.
//
// A value that leaves the text as it was inherits the verdict on that text. No command has seen it, though, and it may break a host that
// lacks an override. So the journal also notes these values.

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

// noteText notes whether some changed values have altered the text of their file.
func (all *changes) noteText(values []string, before, after plan.Base) {
	if len(values) == 0 || before.MadeOf == "" {
		return
	}
	isOtherText := before.Version != after.Version && !before.OutlastsReload(after.Version)
	if isOtherText || before.Hash != after.Hash {
		for _, path := range values {
			delete(all.sameText, path)
		}
		return
	}
	if len(all.sameText) > maxChanges { // forget the deleted ones
		var present map[string]string
		_ = json.Unmarshal([]byte(after.MadeOf), &present) // as in changedValues
		maps.DeleteFunc(all.sameText, func(path string, _ bool) bool { return present[path] == "" })
	}
	if all.sameText == nil {
		all.sameText = layout.Set{}
	}
	for _, path := range values {
		all.sameText[path] = true
	}
}

// beforeSameText returns a base from which the values that have kept the text lead to the given one. A rewritten journal has both, so that
// noteText finds these values again. A field of its own would make earlier releases refuse the journal.
func (all *changes) beforeSameText(b plan.Base) plan.Base {
	var present map[string]string
	_ = json.Unmarshal([]byte(b.MadeOf), &present) // as in changedValues
	values := make(map[string]string, len(present))
	maps.Copy(values, present)
	for path := range all.sameText {
		values[path] = "earlier"
	}
	text, _ := json.Marshal(values) // a map of strings always has one
	b.MadeOf = string(text)
	return b
}

// KeptText reports whether the last change of a value has left the text of the composed file as it was.
func (j *Journal) KeptText(path string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state.changes.sameText[path]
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
