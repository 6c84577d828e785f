package staging

import "syncagent/agent/internal/kv"

// Callers find these methods by type assertions, which would fail silently.
var (
	_ kv.FullStore     = Store{}
	_ kv.FullSnapshot  = snapshot{}
	_ kv.FilesSnapshot = (*View)(nil)
)
