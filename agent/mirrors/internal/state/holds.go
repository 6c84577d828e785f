package state

import (
	"slices"

	apiv1 "syncagent/agent/api/v1"
)

// namedPerHold is how many paths a hold names.
const namedPerHold = 20

// Holds is what a mirror holds back. It has at most one hold of each kind, and at most one for a change.
type Holds []*apiv1.MirrorHold

// Add adds a hold, unless it has no paths.
func (h *Holds) Add(kind apiv1.MirrorHold_Kind, paths []string) {
	if len(paths) > 0 {
		first := slices.Sorted(slices.Values(paths))[:min(len(paths), namedPerHold)]
		*h = append(*h, &apiv1.MirrorHold{Kind: kind, Count: int64(len(paths)), Paths: first})
	}
}

// Only returns the holds of some kinds.
func (h Holds) Only(kinds ...apiv1.MirrorHold_Kind) Holds {
	return slices.DeleteFunc(slices.Clone(h), func(one *apiv1.MirrorHold) bool { return !slices.Contains(kinds, one.GetKind()) })
}

// Without returns the holds of all other kinds.
func (h Holds) Without(kinds ...apiv1.MirrorHold_Kind) Holds {
	return slices.DeleteFunc(slices.Clone(h), func(one *apiv1.MirrorHold) bool { return slices.Contains(kinds, one.GetKind()) })
}

// Has reports whether there is a hold of one of some kinds.
func (h Holds) Has(kinds ...apiv1.MirrorHold_Kind) bool { return len(h.Only(kinds...)) > 0 }
