package template

import (
	"slices"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

// Since compares the last text with an earlier one, which had these versions. It returns the values that differ, unsorted.
func (s *Source) Since(had map[string]record.Version) []mirror.Planned { return s.latest().since(had) }

// SinceGood is Since for a last good text. A service with waves asks every second, so the answer is kept until one of the texts changes.
func (s *Source) SinceGood(good mirror.GoodText) []mirror.Planned {
	last, kept := s.latest(), s.sinceGood.Load()
	if kept == nil || kept.of != last || kept.good != good {
		kept = &comparison{of: last, good: good, differ: last.since(good.Values().Shown())}
		s.sinceGood.Store(kept)
	}
	return slices.Clone(kept.differ)
}

// comparison is an answer of SinceGood.
type comparison struct {
	of     *rendering
	good   mirror.GoodText
	differ []mirror.Planned
}

func (r *rendering) since(had map[string]record.Version) (values []mirror.Planned) {
	for path, v := range r.Used.versions {
		if v != had[path] {
			values = append(values, mirror.Planned{Path: path, Version: v, Had: had[path]})
		}
	}
	for path, v := range had {
		if _, used := r.Used.versions[path]; !used {
			values = append(values, mirror.Planned{Path: path, Had: v})
		}
	}
	return values
}
