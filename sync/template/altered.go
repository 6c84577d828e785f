package template

// A host vouches only for a change that it has run. A value that leaves the text as it was runs no command here, but may still break a
// host that lacks an override. A mirror that tracks values has that in its journal. For the others, the Source notes it.

// Altered reports whether the text changed when a path got its present value, or lost the last one. It returns false for changes before
// the first rendering, and after TrackValues.
func (s *Source) Altered(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.altered[path]
}

// noteAltered takes in the rendering that follows the last one. The caller holds mu.
func (s *Source) noteAltered(next *rendering) {
	if s.last.at.IsZero() || s.tracks.Load() {
		return
	}
	const most = 10_000 // paths come and go, and callers ask only about recent changes
	if s.altered == nil || len(s.altered) > most {
		s.altered = map[string]bool{}
	}
	was, is := s.last.file.Version, next.file.Version
	forcesReload := is.HLC > was.HLC
	for path := range changesOf(s.last.Used.versions, next.Used.versions) {
		s.altered[path] = is.Write != was.Write || forcesReload
	}
}
