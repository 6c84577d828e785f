package agent

import (
	"syncagent/agent/internal/fleet"
	"syncagent/agent/staging"
	"syncagent/internal/optional"
)

// Callers find these methods by type assertions, which would fail silently.
var (
	_ optional.HolderFinder = watchedStore{}
	_ fleet.WithdrawnLister = (*staging.View)(nil) // it has the method from the plain snapshot
)
