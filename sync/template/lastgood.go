package template

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A change may make a template read other paths, for instance by a typo in the name of a list. While it waits or is refused, the file
// still depends on the paths of the last good text: its backends must come and go, and a wait for one must count this host. So a
// rendering with another text also notes the present versions of those paths. They are watched, and named in mirror.File.MadeOf.

// FollowLastGood implements mirror.LastGoodFollower.
func (s *Source) FollowLastGood(lastGood func() mirror.GoodText) { s.lastGood.Store(&lastGood) }

// goodText returns the last good text of the mirror; the zero value if there is none, or the mirror holds no change back.
func (s *Source) goodText() mirror.GoodText {
	if ask := s.lastGood.Load(); ask != nil {
		return (*ask)()
	}
	return mirror.GoodText{}
}

// onlyIn returns the paths and lists that a good text depends on and a rendering does not, in ascending order. A list ends in a slash.
func (s *Source) onlyIn(good mirror.GoodText, r *rendering) (keys []string) {
	if good.MadeOf == "" || good.Version == s.versionOf(r) {
		return nil
	}
	values := good.Values()
	values.SetEdition(record.Version{})
	lists := newUsed()
	for key := range values {
		if prefix, isList := listOf(key); isList && !r.Used.listed(prefix) {
			lists.prefixes[prefix] = struct{}{}
			keys = append(keys, key)
		}
	}
	for key := range values {
		if _, isList := listOf(key); isList {
			continue
		}
		if _, read := r.Used.Version(key); !read && !lists.listed(key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// listOf returns the prefix for a key of mirror.Values; false if the key is a path.
func listOf(key string) (prefix string, isList bool) {
	prefix, isList = strings.CutSuffix(key, "/")
	return cmp.Or(prefix, "/"), isList
}

// readForGood reads what only the last good text depends on. What cannot be read is left out: the change may be meant to get rid of it.
func (s *Source) readForGood(r *rendering, store Reader, candidates []listedValue) {
	r.good = s.goodText()
	r.goodKeys = s.onlyIn(r.good, r)
	if len(r.goodKeys) == 0 {
		return
	}
	r.forGood = newUsed()
	reader := s.keeping(store, candidates) // silence is not death in these lists either
	for _, key := range r.goodKeys {
		if prefix, isList := listOf(key); isList {
			r.forGood.addWholeList(reader, prefix)
		} else if v, _, err := reader.Get(key); err == nil {
			r.forGood.versions[key] = v.Version
		}
	}
	listed, added := reader.result()
	r.listed, r.added = joinListed(r.listed, listed), joinListed(r.added, added)
}

// addWholeList records a list, if all of it can be read.
func (u *Used) addWholeList(store *keepingReader, prefix string) {
	versions := map[string]record.Version{}
	err := store.list(prefix, true, store.wasSafe(prefix), func(v Value) error {
		if len(versions) >= maxValues {
			return errTooLarge
		}
		if !record.Reserved(v.Path) {
			versions[v.Path] = v.Version
		}
		return nil
	})
	if err == nil {
		u.prefixes[prefix] = struct{}{}
		maps.Copy(u.versions, versions)
	}
}

// joinListed returns the values of two sorted lists, by path. For a path in both, the second one counts.
func joinListed(first, second []listedValue) []listedValue {
	first = slices.DeleteFunc(first, func(v listedValue) bool {
		_, twice := findListed(second, v.Path)
		return twice
	})
	return sortListed(append(first, second...))
}

// values returns the versions for mirror.File.MadeOf.
func (r *rendering) values() mirror.Values {
	values := r.Used.values()
	for key, v := range r.forGood.values() {
		_, isList := listOf(key)
		if _, inText := r.Used.Version(key); isList || !inText {
			values[key] = v
		}
	}
	return values
}
