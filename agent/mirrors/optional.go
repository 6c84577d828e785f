package mirrors

import (
	"syncagent/agent/internal/fleet"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// Callers find these methods by type assertions, which would fail silently.
var (
	_ fleet.ConflictReporter = (*Set)(nil)

	_ mirror.Sink      = Source{}
	_ mirror.Renewer   = Source{}
	_ template.Awaiter = Source{}

	_ mirror.Source    = (*cachingSource)(nil) // templates fetch earlier versions through it
	_ mirror.Renewer   = (*cachingSource)(nil)
	_ template.Awaiter = (*cachingSource)(nil)
)
