package fleet

import (
	"context"
	"slices"
	"strings"

	"syncagent/internal/progress"
)

const (
	fewDeletes = 16 // are asked about by name, which saves a round trip
	maxSpread  = 16 // a list has at most so many deletes for each one that is waited for
)

// listAround returns the list for questions about some deletes, or nil if they are better asked about by name.
func (q *Querier) listAround(ctx context.Context, deletes map[progress.PathVersion]bool) (deleteList, error) {
	if len(deletes) <= fewDeletes {
		return nil, nil
	}
	var paths []string
	for p := range deletes {
		paths = append(paths, p.Path)
	}
	return q.own.listDeletes(ctx, slices.Min(paths), slices.Max(paths), maxSpread*len(deletes))
}

// shareDeletes gives the hosts the list of the deletes among versions that the caller has found in place.
func (q *Querier) shareDeletes(ctx context.Context, hosts []*hostProgress, placed []progress.PathVersion) error {
	deletes, err := q.deletesAmong(placed)
	if err != nil {
		return err
	}
	list, err := q.listAround(ctx, deletes)
	for _, h := range hosts {
		h.deletes = list
	}
	return err
}

// confirmed has the deletes that a host is done with.
type confirmed map[progress.PathVersion]progress.Reached

// confirmDeletes returns the versions that a host confirms without their names.
func (q *Querier) confirmDeletes(ctx context.Context, h *hostProgress, placed []progress.PathVersion, want progress.Stage) confirmed {
	if len(placed) <= fewDeletes || len(h.deletes) == 0 {
		return nil
	}
	list := q.readableBy(h.key, h.deletes)
	states := q.deleteStates(ctx, h.key, list)
	done := confirmed{}
	for _, p := range placed {
		i, found := slices.BinarySearchFunc(list, p, func(a, b progress.PathVersion) int { return strings.Compare(a.Path, b.Path) })
		if found && list[i] == p && states[i].confirms(want) {
			done[p] = states[i].reached(p.Version)
		}
	}
	return done
}

// rest returns the versions that have to be asked about by name.
func (c confirmed) rest(placed []progress.PathVersion) []progress.PathVersion {
	return slices.DeleteFunc(slices.Clone(placed), func(p progress.PathVersion) bool {
		_, done := c[p]
		return done
	})
}

// merge returns the answers about placed, up to the first that is missing, given those about the rest.
func (c confirmed) merge(placed []progress.PathVersion, ofRest []progress.Reached) (all []progress.Reached) {
	for _, p := range placed {
		r, done := c[p]
		if !done {
			if len(ofRest) == 0 {
				break
			}
			r = ofRest[0]
			ofRest = ofRest[1:]
		}
		all = append(all, r)
	}
	return all
}
