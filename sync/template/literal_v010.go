package template

import (
	"slices"
	"sync"

	"syncagent/internal/record"
	"syncagent/internal/selfpath"
)

// takesSelfLiterally returns a function that reports whether the last text has a value at or below a path with {self} in it. Release
// 0.10.0 took the word in a key literally, and a template that has found values that way keeps them.
func (s *Source) takesSelfLiterally() func(path string) bool {
	literal := sync.OnceValue(func() (paths []string) {
		for path, v := range s.remembered() {
			if !v.IsZero() && selfpath.In(path) {
				paths = append(paths, path)
			}
		}
		return paths
	})
	return func(path string) bool {
		return slices.ContainsFunc(literal(), func(had string) bool { return record.Covers(path, had) })
	}
}
