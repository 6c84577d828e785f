package erasure

import (
	"maps"
	"slices"

	"syncagent/internal/record"
)

// Set is what some items say together, in whatever order they came. It never changes, and is safe for concurrent use. A nil Set is empty.
type Set struct {
	// shards has the paths by ranges of their keys. Sets share the shards in which they agree. A large erasure has a hundred orders with
	// a narrow range each, and must not copy all paths for each of them.
	shards [shardCount]map[record.Tag]ending
}

const shardCount = 32

func shardOf(path record.Tag) int { return int(path[0]) * shardCount / 256 }

// ending is what the items of one path say.
type ending struct {
	floor   record.Version   // the highest; zero: none
	expired bool             // the floor is of that kind
	singles []record.Version // none is below the floor
	none    bool
}

// NewSet returns the set of some items.
func NewSet(items []Item) *Set { return (*Set)(nil).With(items) }

// With returns a set that has more items. It copies their shards, so add many at once.
func (s *Set) With(items []Item) *Set {
	if len(items) == 0 {
		return s
	}
	next := &Set{}
	if s != nil {
		next.shards = s.shards
	}
	var copied [shardCount]bool
	singles := map[record.Tag][]record.Version{} // the new ones; it has every path that changes
	for _, i := range items {
		if next.Implies(i) {
			continue
		}
		n := shardOf(i.Path)
		if !copied[n] {
			shard := make(map[record.Tag]ending, len(next.shards[n]))
			maps.Copy(shard, next.shards[n])
			next.shards[n] = shard
			copied[n] = true
		}
		e, added := next.shards[n][i.Path], singles[i.Path]
		switch i.Kind {
		case Below, Expired:
			e.floor, e.expired = i.Version, i.Kind == Expired
		case Single:
			added = append(added, i.Version)
		case None:
			e.none = true
		}
		next.shards[n][i.Path], singles[i.Path] = e, added
	}
	for path, added := range singles {
		e, _ := next.at(path)
		all := slices.Concat(e.singles, added) // a copy, since other sets share the singles
		all = slices.DeleteFunc(all, func(v record.Version) bool { return v.Compare(e.floor) < 0 })
		slices.SortFunc(all, record.Version.Compare)
		e.singles = slices.Compact(all)
		next.shards[shardOf(path)][path] = e
	}
	return next
}

func (s *Set) at(path record.Tag) (e ending, found bool) {
	if s != nil {
		e, found = s.shards[shardOf(path)][path]
	}
	return e, found
}

// Has reports whether a path has any item.
func (s *Set) Has(path record.Tag) bool {
	_, found := s.at(path)
	return found
}

// Floor returns the highest floor of a path, or zero if it has none.
func (s *Set) Floor(path record.Tag) (v record.Version, expired bool) {
	e, _ := s.at(path)
	return e.floor, e.expired
}

// Covers reports whether a version is below the floor of its path, or is a single.
func (s *Set) Covers(path record.Tag, v record.Version) bool {
	e, found := s.at(path)
	if !found {
		return false
	}
	_, single := slices.BinarySearchFunc(e.singles, v, record.Version.Compare)
	return single || v.Compare(e.floor) < 0
}

// Ends reports whether the value of a version has to go: the version is covered, or is a floor that has expired.
func (s *Set) Ends(path record.Tag, v record.Version) bool {
	e, found := s.at(path)
	return found && ((e.expired && v == e.floor) || s.Covers(path, v))
}

// Implies reports whether an item would add nothing to the set.
func (s *Set) Implies(i Item) bool {
	e, _ := s.at(i.Path)
	switch i.Kind {
	case Below:
		return e.floor.Compare(i.Version) >= 0
	case Expired:
		return e.floor.Compare(i.Version) > 0 || (e.floor == i.Version && e.expired)
	case Single:
		return s.Covers(i.Path, i.Version)
	}
	return e.none
}

// Items returns the fewest items that make the set, sorted.
func (s *Set) Items() (items []Item) {
	if s == nil {
		return nil
	}
	for _, shard := range &s.shards {
		for path, e := range shard {
			switch {
			case e.expired:
				items = append(items, Item{path, e.floor, Expired})
			case !e.floor.IsZero():
				items = append(items, Item{path, e.floor, Below})
			}
			for _, v := range e.singles {
				items = append(items, Item{path, v, Single})
			}
			if e.none {
				items = append(items, Item{Path: path, Kind: None})
			}
		}
	}
	slices.SortFunc(items, compareItems)
	return items
}
