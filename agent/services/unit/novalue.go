package unit

import "syncagent/internal/sys/safepath"

// NoteNoValue says so if a mirror without values has made nothing at its destination.
func NoteNoValue(note Printf, destination string) {
	if len(safepath.Existing(destination)) == 0 {
		note("%s does not exist until a value comes", destination)
	}
}
