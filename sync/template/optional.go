package template

import "syncagent/sync/mirror"

// Callers find these methods by type assertions, which would fail silently.
var (
	_ mirror.Composer         = (*Source)(nil)
	_ mirror.LastGoodFollower = (*Source)(nil)
	_ mirror.Renewer          = (*Source)(nil)
	_ mirror.Templated        = (*Source)(nil)

	_ archive = mirror.Source(nil) // the Store of an agent is one
	_ keeper  = (*keepingReader)(nil)
	_ keeper  = earlierReader{}
)
