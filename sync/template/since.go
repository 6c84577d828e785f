package template

import (
	"slices"
	"sync/atomic"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// SinceGood compares the last rendering with the last good text. It returns the values that differ, unsorted.
func (s *Source) SinceGood(good mirror.GoodText) []mirror.Planned {
	return s.sinceGood.of(s.latest(), good)
}

// SinceInPlace does the same for the text that the file has.
func (s *Source) SinceInPlace(text mirror.GoodText) []mirror.Planned {
	return s.sinceInPlace.of(s.latest(), text)
}

// comparer keeps its last answer until one of the texts changes, because a service with waves asks every second. The zero value is
// ready, and safe for concurrent use.
type comparer struct{ kept atomic.Pointer[comparison] }

type comparison struct {
	now     *rendering
	earlier mirror.GoodText
	differ  []mirror.Planned
}

func (c *comparer) of(now *rendering, earlier mirror.GoodText) []mirror.Planned {
	kept := c.kept.Load()
	if kept == nil || kept.now != now || kept.earlier != earlier {
		kept = &comparison{now: now, earlier: earlier, differ: now.since(earlier.Values().Shown())}
		c.kept.Store(kept)
	}
	return slices.Clone(kept.differ)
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
