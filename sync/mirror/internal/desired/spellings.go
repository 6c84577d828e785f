package desired

import (
	"strings"

	"syncagent/sync/mirror/internal/layout"
)

// Spellings maps a path in lower case to the other spellings that are in use. Paths in lower case take no memory.
type Spellings map[string]layout.Set

// Add records a path.
func (s Spellings) Add(path string) {
	lower := strings.ToLower(path)
	if lower == path {
		return
	}
	if s[lower] == nil {
		s[lower] = layout.Set{}
	}
	s[lower][path] = true
}

// Remove forgets a path.
func (s Spellings) Remove(path string) {
	lower := strings.ToLower(path)
	delete(s[lower], path)
	if len(s[lower]) == 0 {
		delete(s, lower)
	}
}
