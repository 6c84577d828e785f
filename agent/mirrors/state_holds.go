package mirrors

import (
	"slices"

	apiv1 "syncagent/agent/api/v1"
)

// namedPerHold is how many paths a hold names.
const namedPerHold = 20

// holds is what a mirror holds back. It has at most one hold of each kind, and at most one for a change.
type holds []*apiv1.MirrorHold

// add adds a hold, unless it has no paths.
func (h *holds) add(kind apiv1.MirrorHold_Kind, paths []string) {
	if len(paths) > 0 {
		first := slices.Sorted(slices.Values(paths))[:min(len(paths), namedPerHold)]
		*h = append(*h, &apiv1.MirrorHold{Kind: kind, Count: int64(len(paths)), Paths: first})
	}
}

// only returns the holds of some kinds, and without returns the others.
func (h holds) only(kinds ...apiv1.MirrorHold_Kind) holds {
	return slices.DeleteFunc(slices.Clone(h), func(one *apiv1.MirrorHold) bool { return !slices.Contains(kinds, one.GetKind()) })
}

func (h holds) without(kinds ...apiv1.MirrorHold_Kind) holds {
	return slices.DeleteFunc(slices.Clone(h), func(one *apiv1.MirrorHold) bool { return slices.Contains(kinds, one.GetKind()) })
}

func (h holds) has(kinds ...apiv1.MirrorHold_Kind) bool { return len(h.only(kinds...)) > 0 }
