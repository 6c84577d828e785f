package journal

import (
	"encoding/json"
	"maps"
	"slices"
)

// notes are facts about a mirror, by name, that a release may ignore. Any other new field makes the release before refuse the journal.
// This release knows no note and adds none. It keeps those of a later release, so that they outlast a downgrade. docs/formats.md has
// the rules for a note.
type notes map[string]json.RawMessage

// apply takes the notes of a record. Each replaces the note of its name, and null removes it.
func (all notes) apply(changes notes) {
	for name, value := range changes {
		if string(value) == "null" {
			delete(all, name)
		} else {
			all[name] = value
		}
	}
}

// write is the part of writeLines for the notes. Without any it adds no record, since 0.10.0 refuses the field.
func (all notes) write(add func(Record)) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		add(Record{Notes: notes{name: all[name]}})
	}
}
