package deployrecord

import (
	"slices"

	"syncagent/internal/filter"
	"syncagent/internal/record"
)

// Selection has the paths that one directory of a deploy file writes and deletes. NewSelection and Decode make one.
type Selection struct {
	Prefix  string   `json:"prefix"`
	Include []string `json:"include,omitempty"`
	Exclude []string `json:"exclude,omitempty"`

	filter *filter.Filter
}

// NewSelection parses patterns that are relative to a prefix.
func NewSelection(prefix string, include, exclude []string) (s Selection, err error) {
	s = Selection{Include: include, Exclude: exclude}
	s.Prefix, err = record.CleanPrefix(prefix)
	if err != nil {
		return s, err
	}
	s.filter, err = filter.New(include, exclude)
	return s, err
}

// Takes reports whether a path is selected. The prefix itself never is, and neither are syncagent's own values.
func (s Selection) Takes(at string) bool {
	if at == s.Prefix || !record.Covers(s.Prefix, at) || record.Covers(ownPrefix, at) {
		return false
	}
	return s.filter.Takes(record.Relative(s.Prefix, at))
}

// Subtrees returns prefixes that cover all selected paths.
func (s Selection) Subtrees() (prefixes []string) {
	only, _ := s.filter.Bounds()
	for _, name := range only {
		prefixes = append(prefixes, record.Join(s.Prefix, name))
	}
	if len(prefixes) == 0 {
		return []string{s.Prefix}
	}
	return prefixes
}

func (s Selection) equal(other Selection) bool {
	return s.Prefix == other.Prefix && slices.Equal(s.Include, other.Include) && slices.Equal(s.Exclude, other.Exclude)
}

func anyTakes(all []Selection, at string) bool {
	return slices.ContainsFunc(all, func(s Selection) bool { return s.Takes(at) })
}

// Without returns the selections that another list does not have word for word.
func Without(all, others []Selection) []Selection {
	return slices.DeleteFunc(slices.Clone(all), func(s Selection) bool { return slices.ContainsFunc(others, s.equal) })
}

// Value is what the store says about a path.
type Value struct {
	Path    string
	Author  string // peer ID
	Version record.Version
}

// Vouches reports whether the run of a record, or an earlier one, has deployed a value: the record's author wrote it at a selected
// path, and not after the run.
func (s Stored) Vouches(v Value) bool {
	if v.Author != s.Author || !anyTakes(s.Selects, v.Path) {
		return false
	}
	return s.ValuesFollow || v.Version.HLC <= s.Version.HLC
}

// Drops reports whether the run of a record selected a path, and the next run does not.
func (r Record) Drops(at string, next []Selection) bool {
	return anyTakes(r.Selects, at) && !anyTakes(next, at)
}

// Trees returns few prefixes that cover the paths in left, and none of those in others. The two lists have all paths below the prefixes
// in listed, so no tree lies outside of those. Paths that fit into no tree are returned in single.
func Trees(left, others, listed []string) (trees, single []string) {
	needed := map[string]bool{"/": true} // the directories of the paths that stay
	for _, at := range others {
		for prefix := range record.Prefixes(at) {
			needed[prefix] = true
		}
	}
	for _, at := range left {
		prefixes := slices.Collect(record.Prefixes(at))
		n := slices.IndexFunc(prefixes, func(prefix string) bool { return !needed[prefix] && record.AnyCovers(listed, prefix) })
		if n < 0 || prefixes[n] == at {
			single = append(single, at)
		} else {
			trees = append(trees, prefixes[n])
		}
	}
	slices.Sort(trees)
	return slices.Compact(trees), single
}
