package kv

import (
	"context"
	"errors"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
)

// This file serves the requests that need only a part of a list, and must not pay for the rest.

// checkPartial refuses depth, starts_with and details in a request for which they mean nothing.
func (s *Service) checkPartial(r *apiv1.ListRequest) error {
	byDepth, byDetails := r.GetDepth() > 0, r.Details != nil
	other := isIndexed(r) || r.GetBeforeDelete() || r.GetChangedSince() != 0 || r.GetChangedAfter() != "" || len(r.GetPaths()) > 0
	switch {
	case r.GetStartsWith() != "" && !byDepth:
		return BadRequest("starts_with needs depth")
	case !byDepth && !byDetails:
		return nil
	case other, byDetails && (byDepth || r.GetNames()):
		return BadRequest("depth goes only with values, names or deleted, and details only with values or deleted")
	case r.GetDetails() > api.MaxListed:
		return BadRequest("details: want at most %d, not %d", api.MaxListed, r.GetDetails())
	case s.Files:
		return BadRequest("depth and details do not go with the headers %s and %s", api.FilesHeader, api.RenewalsHeader)
	}
	return nil
}

// selected calls fn for the part of a selection that the caller sees, until ctx ends.
func (b *Reading) selected(ctx context.Context, q crdtstore.Selection, fn func(crdtstore.Item) error) error {
	q.Prefix = b.Prefix
	q.Sees = func(path string) bool { return ctx.Err() != nil || !b.hidden(path) } // then seen ends the list
	return b.Select(q, b.seen(ctx, fn))
}

// countUpTo is count that stops at a limit.
func (b *Reading) countUpTo(ctx context.Context, limit int64) (n int64, err error) {
	err = b.selected(ctx, crdtstore.Selection{Names: true}, func(crdtstore.Item) error {
		n++
		if n == limit {
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return n, err
}

// latestInDetail serves a request with details. It calls name for all items but the latest ones, which it then reads and passes to whole.
func (b *Reading) latestInDetail(ctx context.Context, r *apiv1.ListRequest, name, whole func(crdtstore.Item) error) error {
	want := int(r.GetDetails())
	var latest []crdtstore.Item
	cut := func() error {
		slices.SortFunc(latest, func(a, b crdtstore.Item) int { return b.Version.Compare(a.Version) })
		for _, i := range latest[min(want, len(latest)):] {
			if err := name(i); err != nil {
				return err
			}
		}
		latest = latest[:min(want, len(latest))]
		return nil
	}
	err := b.selected(ctx, crdtstore.Selection{Names: true, Deleted: r.GetDeleted()}, func(i crdtstore.Item) error {
		latest = append(latest, i)
		if len(latest) <= 2*want {
			return nil
		}
		return cut()
	})
	if err == nil {
		err = cut()
	}
	for i := 0; i < len(latest) && err == nil; i++ {
		path := latest[i].Path
		// Unlike Get, a list also returns a delete, and a stand-in for a damaged value.
		q := crdtstore.Selection{Prefix: path, Exact: true, Deleted: r.GetDeleted(), Values: r.GetValues()}
		q.Sees = func(string) bool { return true }
		err = b.Select(q, whole)
	}
	return err
}
