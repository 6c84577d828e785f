package gates

import (
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// While backends come and go faster than a wave passes, no host has ever finished with all that waits here. So a gate also decides about
// a part of its change:
//
//  1. A host that is still busy with the change names the paths that it has passed.
//  2. The gate asks about these alone, by the rules for any change. Later writes do not restart that wait.
//  3. When they have had their turn, the gate releases them to the mirror, and asks about the whole change again.
//
// Nobody has passed anything before the first host, so that one always tries all that has come.

// partTurns is what a gate knows about parts of its change. Its maps are replaced, never changed.
type partTurns struct {
	asked    map[string]record.Version // the part that the gate asks about; empty: the whole change
	released map[string]record.Version // what has had its turn last
	whole    string                    // names the whole change
}

// narrow returns the versions of a change to ask about, and the others. Held says that the last decision was to hold: any further
// write may be the repair then.
func (t *partTurns) narrow(change []mirror.Planned, held bool) (asked, later []mirror.Planned) {
	before := t.whole
	t.whole = nameOfChange(change)
	asked, later = among(change, t.asked)
	if len(asked) == 0 || (held && t.whole != before) {
		t.asked = nil
		return change, nil
	}
	return asked, later
}

// conclude takes in the decision about some versions.
func (t *partTurns) conclude(about []mirror.Planned, d decision) {
	_, news := among(d.passed, t.released)
	switch {
	case d.Take:
		t.asked, t.released = nil, versionsOf(about)
	case d.Held:
		t.released = nil
	case len(t.asked) == 0 && len(news) > 0:
		t.asked = versionsOf(d.passed)
	}
}

// releasedOf returns the pending values that wait no more; none if no awaited one has had its turn.
func (t *partTurns) releasedOf(pending, awaited []mirror.Planned) []mirror.Planned {
	ahead, later := among(awaited, t.released)
	if len(ahead) == 0 {
		t.released = nil
		return nil
	}
	waits := versionsOf(later)
	return slices.DeleteFunc(slices.Clone(pending), func(p mirror.Planned) bool { return !waits[p.Path].IsZero() })
}

// among divides a change by whether its versions are among some, and keeps its order.
func among(change []mirror.Planned, some map[string]record.Version) (in, out []mirror.Planned) {
	for _, p := range change {
		if some[p.Path] == p.Version {
			in = append(in, p)
		} else {
			out = append(out, p)
		}
	}
	return in, out
}

// passedWrites returns the part of a change that a host has passed, in whole writes; none if that is all of it. Skips are those of skippedBy.
func passedWrites(change, skips []mirror.Planned, paths []string) []mirror.Planned {
	slices.Sort(paths)
	open := slices.DeleteFunc(slices.Concat(change, skips), func(p mirror.Planned) bool {
		_, passed := slices.BinarySearch(paths, p.Path)
		return passed
	})
	if len(open) == 0 {
		return nil
	}
	waits := writesOf(open)
	return slices.DeleteFunc(slices.Clone(change), func(p mirror.Planned) bool { return waits[p.Version.Write.String()] })
}
