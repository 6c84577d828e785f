package importer

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/internal/unary"
)

// A request costs as much as hundreds of the names in its answer. So the rehearsals of many directories share their requests.

// Selection is the paths that an import can replace.
type Selection struct {
	prefix string
	filter *filter.Filter
}

// Select returns the selection of an import. The arguments are those of New.
func Select(prefix string, o Options, source string) (Selection, error) {
	if err := filter.CheckSize(o.Include, o.Exclude); err != nil {
		return Selection{}, api.Errorf("usage", "%v", err)
	}
	exclude := slices.Clone(o.Exclude)
	for _, spared := range batch.OwnOfImport(prefix, o.Include).Prefixes() {
		exclude = append(exclude, filter.Exactly(record.Relative(prefix, spared), source))
	}
	f, err := filter.New(o.Include, exclude, prefix, source)
	if err != nil {
		return Selection{}, api.Errorf("usage", "%v", err)
	}
	return Selection{prefix, f}, nil
}

// covers reports whether a path at or below the prefix is selected. The value at the prefix itself never is.
func (s Selection) covers(path string) bool {
	name := record.Relative(s.prefix, path)
	return name != "" && s.filter.Takes(name)
}

// checkedNames returns a request for the names below the prefix, and for the gaps that the patterns may select.
func (s Selection) checkedNames() *apiv1.ListRequest {
	within := scopeOf(s.prefix, s.filter)
	return &apiv1.ListRequest{Prefix: s.prefix, Names: true, Check: apiv1.Check_CHECK_ALL, CheckOnly: within.only, CheckExcept: within.except}
}

// Stored is what the store shows of a selection, without the contents. The zero value says that it has no values.
type Stored struct {
	Err error // why this host cannot tell

	values map[string]shown
}

// ReadStored reads several selections. It returns an error only if that concerns all of them.
func ReadStored(ctx context.Context, s Session, all []Selection) ([]Stored, error) {
	return s.readStored(ctx, all, func(_, _ string) bool { return true })
}

// readStored is ReadStored. A value has only its version unless wanted asks for more.
func (s Session) readStored(ctx context.Context, all []Selection, wanted func(path, version string) bool) ([]Stored, error) {
	stored := make([]Stored, len(all))
	for n := range stored {
		stored[n] = Stored{values: map[string]shown{}}
	}
	complete := s.hasNoGaps(ctx, all) // first, because it waits for values that are on their way
	if !complete {
		for n, one := range all {
			stored[n].Err = s.checkGaps(ctx, one)
		}
	}
	owners := map[string][]*Stored{}
	err := s.list(ctx, all, false, func(n int, e *apiv1.Entry) {
		stored[n].values[e.GetPath()] = shown{version: e.GetVersion()}
		if stored[n].Err == nil && wanted(e.GetPath(), e.GetVersion()) {
			owners[e.GetPath()] = append(owners[e.GetPath()], &stored[n])
		}
	})
	if err != nil {
		return nil, err
	}
	for n, one := range all {
		if complete && len(stored[n].values) == 0 { // an agent that may not read an empty prefix says so only if it is asked for that one
			stored[n].Err = s.checkGaps(ctx, one)
		}
	}
	return stored, s.readValues(ctx, owners)
}

// readValues describes the values of some paths to their owners.
func (s Session) readValues(ctx context.Context, owners map[string][]*Stored) error {
	for paths := range slices.Chunk(slices.Sorted(maps.Keys(owners)), batch.MaxPaths) {
		if err := s.readSome(ctx, paths, owners); err != nil {
			return err
		}
	}
	return nil
}

// readSome is readValues for the paths of one request.
func (s Session) readSome(ctx context.Context, paths []string, owners map[string][]*Stored) error {
	for _, path := range paths {
		for _, owner := range owners[path] {
			delete(owner.values, path) // it may be gone by now
		}
	}
	request := &apiv1.ListRequest{Prefix: CommonPrefix(paths), Paths: paths, Values: true, Check: apiv1.Check_CHECK_ARRIVED}
	_, err := s.Agent.CheckedEntries(ctx, request, func(*apiv1.Gaps) error { return nil }, func(e *apiv1.Entry) error {
		for _, owner := range owners[e.GetPath()] {
			owner.add(e)
		}
		return nil
	})
	if half := len(paths) / 2; half > 0 && api.CodeOf(err) == api.CodeReadsLess { // no agent reads all below their common prefix
		return cmp.Or(s.readSome(ctx, paths[:half], owners), s.readSome(ctx, paths[half:], owners))
	}
	return err
}

func (s *Stored) add(e *apiv1.Entry) {
	s.values[e.GetPath()] = shownBy(e)
	if e.GetOutdated() {
		s.Err = cmp.Or(s.Err, api.NotArrivedError(e.GetPath(), 1))
	}
}

// hasNoGaps reports whether one request shows that the lists of several selections are complete.
func (s Session) hasNoGaps(ctx context.Context, all []Selection) bool {
	var subtrees []string
	for _, one := range all {
		only := scopeOf(one.prefix, one.filter).only
		if len(only) == 0 {
			only = []string{one.prefix}
		}
		subtrees = append(subtrees, only...)
	}
	if len(all) < 2 || len(subtrees) > api.MaxListed || slices.Contains(subtrees, "/") {
		return false
	}
	gaps := s.gaps(ctx, &apiv1.ListRequest{Prefix: CommonPrefix(subtrees), Names: true, Check: apiv1.Check_CHECK_ALL, CheckOnly: subtrees})
	return gaps != nil && batch.CannotDelete("/", gaps) == nil
}

// checkGaps returns an error if the list of a selection may lack paths.
func (s Session) checkGaps(ctx context.Context, one Selection) error {
	request := one.checkedNames()
	request.NoEntries = true
	judge := func(gaps *apiv1.Gaps) error {
		return cmp.Or(api.HiddenError(one.prefix, gaps), api.AwaitedError(one.prefix, gaps, false))
	}
	_, err := s.Agent.CheckedEntries(ctx, request, judge, func(*apiv1.Entry) error { return nil })
	return err
}

// list calls fn for the values that each selection covers, or for its deletes. It leaves out what the caller may not read.
func (s Session) list(ctx context.Context, all []Selection, deleted bool, fn func(n int, e *apiv1.Entry)) error {
	byPrefix := map[string][]int{}
	for n, one := range all {
		byPrefix[one.prefix] = append(byPrefix[one.prefix], n)
	}
	take := func(e *apiv1.Entry) error {
		for dir := e.GetPath(); dir != "/"; {
			dir = path.Dir(dir)
			for _, n := range byPrefix[dir] {
				if all[n].covers(e.GetPath()) {
					fn(n, e)
				}
			}
		}
		return nil
	}
	for _, root := range s.rootsOf(ctx, slices.Collect(maps.Keys(byPrefix))) {
		_, err := s.Agent.Entries(ctx, &apiv1.ListRequest{Prefix: root, Names: !deleted, Deleted: deleted}, take)
		if err != nil && api.CodeOf(err) != api.CodeDenied { // checkGaps reports that
			return err
		}
	}
	return nil
}

// namesPerRequest is how many names cost about as much as one request.
const namesPerRequest = 256

// rootsOf returns the prefixes whose lists cover some others at the least cost. None of them covers another.
func (s Session) rootsOf(ctx context.Context, prefixes []string) (roots []string) {
	if len(prefixes) == 0 {
		return nil
	}
	root := CommonPrefix(prefixes)
	if slices.Contains(prefixes, root) {
		return []string{root}
	}
	limit := namesPerRequest * len(prefixes)
	r, err := unary.Call(ctx, s.Timeout, s.Agent.KV.Count, &apiv1.CountRequest{Prefix: root, Limit: uint32(limit)})
	if err == nil && r.GetCount() < int64(limit) {
		return []string{root}
	}
	byChild := map[string][]string{}
	for _, prefix := range prefixes {
		child, _, _ := strings.Cut(record.Relative(root, prefix), "/")
		byChild[child] = append(byChild[child], prefix)
	}
	for _, some := range byChild {
		roots = append(roots, s.rootsOf(ctx, some)...)
	}
	return roots
}

// CommonPrefix returns the longest prefix that covers one or more paths.
func CommonPrefix(paths []string) string {
	prefix := paths[0]
	for _, other := range paths {
		for !record.Covers(prefix, other) {
			prefix = path.Dir(prefix)
		}
	}
	return prefix
}
