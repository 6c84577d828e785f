package batch

import "syncagent/agent/api"

// NoteRegistrations says how many paths a command has left out because they belong to registrations. A copy of a registration would be an
// ordinary value, which the removal of its host does not end.
func NoteRegistrations(user interface {
	Note(format string, args ...any)
}, count int) {
	if count > 0 {
		user.Note("left out %s: only a host writes its own", api.Counted(count, "registration"))
	}
}
