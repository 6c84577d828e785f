package mirrors

import (
	"syncagent/agent/api"
	"syncagent/internal/filter"
	"syncagent/internal/record"
)

// The mirror of a single file reports the prefix above its value, and includes one name. It must not answer for the other values there.

// singleValue returns the path of the only value that the service mirrors; empty: it may have others.
func (s *serviceInfo) singleValue() string {
	name := filter.OnlyName(s.Include)
	if name == "" || s.Mode == api.ModeTemplate {
		return ""
	}
	return record.Join(s.Prefix, name)
}

// SingleValues implements fleet.Mirrors.
func (s *Set) SingleValues() map[string]string {
	values := s.services.singleValues()
	for _, one := range s.current().list {
		if one.value != nil {
			values[one.title] = one.value.Path
		}
	}
	return values
}

func (s *services) singleValues() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	values := map[string]string{}
	for _, one := range s.list {
		if path := one.singleValue(); path != "" {
			values[one.shownAs] = path
		}
	}
	return values
}
