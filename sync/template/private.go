package template

import (
	"maps"
	"slices"

	"syncagent/internal/filemode"
	"syncagent/internal/private"
)

// PrivateCause says which inputs of the last text are private. Mirrors and commands name them when they narrow the mode of a file.
func (s *Source) PrivateCause() private.Cause {
	last := s.latest()
	used := &last.Used
	cause := private.Cause{Value: used.privateValue, File: used.privateFile}
	if s.o.Stored && cause.Value == "" && filemode.Private(last.Mode) { // a stored template reads no files
		cause.Value = s.o.From
	}
	for _, name := range slices.Sorted(maps.Keys(used.sources)) {
		if filemode.Private(used.sources[name].Mode) {
			cause.Template = name
			break
		}
	}
	return cause
}
