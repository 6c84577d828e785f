package kv

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/firstsync"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// This file tells callers what the agent does not know. What a caller hears of paths that it may not read follows from the policy
// alone, never from whether such paths exist.

// patience is how long a call waits for a value that is on its way before it says so. A block usually comes just before its values.
const patience = 2 * time.Second

// patienceOf returns the patience of a call. It leaves a caller in haste half of its time, for the answer.
func patienceOf(ctx context.Context) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return min(patience, time.Until(end)/2)
	}
	return patience
}

// untilArrived repeats try while it reports that a value is on its way, for as long as patience lasts.
func untilArrived(ctx context.Context, try func() (awaits bool)) {
	limit := patienceOf(ctx)
	deadline := time.Now().Add(limit)
	for delay := 5 * time.Millisecond; try(); delay = min(2*delay, limit/10) {
		if time.Now().After(deadline) || !pause.For(ctx, delay) {
			return
		}
	}
}

// notArrived reports whether an error says that a value is on its way.
func notArrived(err error) bool {
	unknown, ok := errors.AsType[*crdtstore.UnknownError](err)
	return ok && (unknown.Reason == crdtstore.NotArrived || unknown.Reason == crdtstore.NotSynced)
}

// checkFiles keeps mirrors and templates away from the store of a new host. They follow what is shown, so they would take it for empty.
func (s *Service) checkFiles(ctx context.Context, path string) error {
	if !s.Files || !s.direct && s.Store.Policy() == nil { // the error of the policy says more
		return nil
	}
	return CheckSynced(ctx, s.Store, path)
}

// CheckSynced waits briefly for the first sync of a new host, and then returns an error about a path.
func CheckSynced(ctx context.Context, s Store, path string) error {
	if s.Unsynced() {
		waiting, cancel := context.WithTimeout(ctx, patienceOf(ctx))
		defer cancel()
		s.AwaitFirstSync(waiting)
	}
	return errIfUnsynced(s, path)
}

func errIfUnsynced(s Store, path string) error {
	if s.Unsynced() {
		return &crdtstore.UnknownError{Path: path, Reason: crdtstore.NotSynced}
	}
	return nil
}

// lookupError returns an *crdtstore.UnknownError unless the snapshot shows the newest version of a path.
func lookupError(snap Snapshot, path string) error {
	l, err := snap.Lookup(path)
	if err == nil {
		_, err = l.Present()
	}
	return err
}

// unknownError returns the error of the API for an answer that the store does not have.
func unknownError(unknown *crdtstore.UnknownError, err error) *api.Error {
	if unknown.Reason == crdtstore.NotReadable {
		return &api.Error{Code: api.CodeDenied, Message: err.Error(), Err: err,
			Hint: "run it on a host that may read the path, or leave the condition out; for a delete that is rm -f, allow_missing in the API"}
	}
	if unknown.Reason == crdtstore.NotSynced {
		return &api.Error{Code: api.CodeNotArrived, Message: err.Error(), Hint: firstsync.Hint, Err: err}
	}
	return &api.Error{Code: api.CodeNotArrived, Message: err.Error(), Hint: api.CodeNotArrived.Hint(), Err: err}
}

// openChecked is Open for a request with a check. It waits for values on their way, and returns what the list lacks after that.
func (s *Service) openChecked(ctx context.Context, r *apiv1.ListRequest) (b *Reading, gaps *apiv1.Gaps, err error) {
	if err := checkScope(r); err != nil {
		return nil, nil, err
	}
	// Without a check, the answer of a new host could not say that it is incomplete. Writers ask for names and paths, and must not fail.
	wantsAll := r.GetCheck() == apiv1.Check_CHECK_UNSPECIFIED && !r.GetNames() && len(r.GetPaths()) == 0
	if wantsAll && s.Store.Policy() != nil {
		if err := CheckSynced(ctx, s.Store, r.GetPrefix()); err != nil {
			return nil, nil, err
		}
	}
	untilArrived(ctx, func() bool {
		if b != nil {
			b.Close()
		}
		b, err = s.Open(ctx, r.GetPrefix())
		if err != nil || r.GetCheck() == apiv1.Check_CHECK_UNSPECIFIED {
			return false
		}
		gaps, err = s.gaps(ctx, b, r)
		if err != nil {
			b.Close()
			return false
		}
		return gaps.GetNotArrived() > 0 || gaps.GetOutdated() > 0 && !r.GetNames()
	})
	return b, gaps, err
}

// gaps returns what a list lacks.
func (s *Service) gaps(ctx context.Context, b *Reading, r *apiv1.ListRequest) (*apiv1.Gaps, error) {
	q := crdtstore.GapQuery{OnlyReadable: r.GetCheck() != apiv1.Check_CHECK_ALL, Except: r.GetCheckExcept()}
	switch {
	case r.GetChangedSince() != 0:
		q.Since = time.UnixMilli(r.GetChangedSince())
	case r.GetDeleted(), r.GetBeforeDelete():
		q.Deletes = true
	}
	denied := !b.all
	switch named, only := r.GetPaths(), r.GetCheckOnly(); {
	case len(named) > 0:
		q.Prefixes, q.Exact = slices.DeleteFunc(slices.Clone(named), b.hidden), true
		denied = len(q.Prefixes) < len(named)
	case len(only) > 0:
		q.Prefixes = narrowed(b.readableParts(s.Store.Policy()), only)
		denied = slices.ContainsFunc(only, b.hidden)
	default:
		q.Prefixes = b.readableParts(s.Store.Policy())
	}
	found, err := b.Snapshot.Gaps(ctx, q)
	out := &apiv1.Gaps{
		Denied: denied, NotReadable: found.NotReadable, NotArrived: found.NotArrived, Outdated: found.Outdated, HistoryGone: found.HistoryGone,
		Lost:      found.Lost,
		NotSynced: found.NotSynced,
	}
	if err == nil && found.NotArrived > 0 && r.GetNames() {
		out.WithoutRoom, err = b.Snapshot.WithoutRoom(ctx, q)
		out.WithoutRoom = slices.DeleteFunc(out.WithoutRoom, b.hidden)
	}
	if found.NotReadable > 0 {
		out.Readers = s.hostsWith(ctx, toRead, b.Prefix)
	}
	return out, err
}

// readableParts returns the prefix if the caller may read all of it, and otherwise the prefixes of rules below it that the caller may read.
func (b *Reading) readableParts(p *acl.Policy) (parts []string) {
	if b.all {
		return []string{b.Prefix}
	}
	for _, below := range b.caller.Prefixes(p) {
		if record.Covers(b.Prefix, below) && !b.hidden(below) {
			parts = append(parts, below)
		}
	}
	return parts
}

// narrowed returns the prefixes of the paths that lie at or below one of parts, and one of only.
func narrowed(parts, only []string) (both []string) {
	for _, part := range parts {
		for _, prefix := range only {
			if record.Covers(part, prefix) {
				both = append(both, prefix)
			} else if record.Covers(prefix, part) {
				both = append(both, part)
			}
		}
	}
	return both
}

// checkScope returns an error unless the fields of a request that say where to look for gaps are valid.
func checkScope(r *apiv1.ListRequest) error {
	only, except := r.GetCheckOnly(), r.GetCheckExcept()
	if len(only) > api.MaxListed || len(except) > api.MaxListed {
		return BadRequest("check_only and check_except: want at most %d prefixes each", api.MaxListed)
	}
	if len(only) > 0 && len(r.GetPaths()) > 0 {
		return BadRequest("check_only and paths exclude each other")
	}
	for _, prefix := range only {
		if err := record.CheckPath(prefix); err != nil {
			return err
		}
	}
	for _, prefix := range except {
		if err := record.CheckPath(strings.TrimSuffix(prefix, "/")); err != nil {
			return err
		}
	}
	return nil
}
