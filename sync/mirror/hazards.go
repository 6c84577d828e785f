package mirror

import "syncagent/sync/mirror/internal/layout"

// hazards finds files that are published although that may do harm; see push_private.go. A nil one finds none.
type hazards struct {
	site
	shelters      *shelters
	exposed       layout.Set // files that other users can read on other hosts, but not here
	privateValues layout.Set // public files whose values are private
}

func newHazards(at site, dirs *shelters) *hazards {
	return &hazards{site: at, shelters: dirs, exposed: layout.Set{}, privateValues: layout.Set{}}
}

func (h *hazards) beginPass() {
	if h != nil && h.todo.isFull() {
		clear(h.exposed)
		clear(h.privateValues)
	}
}

// notes names the first of each kind. They have no counts, because each new text is logged.
func (h *hazards) notes() []string {
	if h == nil {
		return nil
	}
	return h.privateNotes()
}
