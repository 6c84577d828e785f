package mirrors

import "syncagent/agent/internal/fleet"

// Callers find these methods by type assertions, which would fail silently.
var _ fleet.ConflictReporter = (*Set)(nil)
