package mirrors

import (
	"slices"

	"syncagent/agent/api"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// Selection is Shown with the patterns of the mirrors: it returns a test for single paths, which is quick and takes no lock.
func (s *Set) Selection() func(path string) bool {
	tests := s.services.selections()
	for _, one := range s.current().list {
		if one.template == nil {
			tests = append(tests, one.Mirror.Takes)
		} else {
			tests = append(tests, below(one.template.UsedPaths()))
		}
	}
	return func(path string) bool {
		return slices.ContainsFunc(tests, func(takes func(string) bool) bool { return takes(path) })
	}
}

func below(prefixes []string) func(path string) bool {
	return func(path string) bool { return record.AnyCovers(prefixes, path) }
}

func (s *services) selections() (tests []func(path string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		tests = append(tests, one.selection())
	}
	return tests
}

// selection returns a test for the paths that the files of the service show now.
func (one *service) selection() func(path string) bool {
	if one.Mode == api.ModeTemplate {
		return below(one.Uses)
	}
	prefix := one.Prefix
	f, err := mirror.NewFilter(one.Include, one.Exclude, prefix, one.Dir)
	return func(path string) bool {
		return record.Covers(prefix, path) && (err != nil || f.Takes(record.Relative(prefix, path)))
	}
}
