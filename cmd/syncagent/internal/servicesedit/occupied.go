package servicesedit

import (
	"slices"

	"syncagent/agent/services"
)

// Occupied returns a function that reports whether a mirror can take a value only once the hosts run the file, because a service that
// ends or moves still has its file. The plan may be nil.
func (p *Plan) Occupied() func(path string) bool {
	var all []*transition
	if p != nil {
		all = p.compared.possibleTransitions()
	}
	return func(path string) bool {
		return slices.ContainsFunc(all, func(t *transition) bool { return t.occupies(path) })
	}
}

// occupies reports whether a service gives up a file that a running mirror would make of a value.
func (t *transition) occupies(path string) bool {
	return slices.ContainsFunc(t.edits, func(e edit) bool {
		if e.old == nil || e.old.From == path || e.old.Publishes() {
			return false
		}
		wantsFile := func(d services.Definition) bool { return fileOf(&d, path) == e.old.To }
		keepsFile := func(d services.Definition) bool { return d.To == e.old.To }
		return slices.ContainsFunc(t.running, wantsFile) && !slices.ContainsFunc(t.next, keepsFile)
	})
}
