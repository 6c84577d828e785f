package importer

import (
	"context"
	"errors"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/filter"
	"syncagent/internal/record"
)

// scope is where the paths lie that the patterns of an import can select, in the form of a ListRequest.
type scope struct{ only, except []string }

// scopeOf returns the scope of a filter below a prefix. Where the agent could not take it, the scope is wider.
func scopeOf(prefix string, selection *filter.Filter) (s scope) {
	only, except := selection.Bounds()
	for _, name := range only {
		s.only = append(s.only, record.Join(prefix, name))
	}
	for _, name := range except[:min(len(except), api.MaxListed)] {
		s.except = append(s.except, record.Join(prefix, name))
	}
	invalid := func(path string) bool { return checkWritable(strings.TrimSuffix(path, "/")) != nil }
	if len(s.only) > api.MaxListed || slices.ContainsFunc(s.only, invalid) {
		s.only = nil
	}
	s.except = slices.DeleteFunc(s.except, invalid)
	return s
}

// checkDelete returns an error unless --delete can find all paths that it has to delete. Paths that the list lacks do no harm if the
// input has all of them, so it is read in advance.
func (i *Importer) checkDelete(ctx context.Context, in Input, gaps *apiv1.Gaps) error {
	refusal := batch.CannotDelete(i.prefix, gaps)
	uncounted := gaps.GetDenied() || gaps.GetNotSynced()
	if refusal == nil || uncounted {
		return refusal
	}
	supplied, err := i.gapsIn(ctx, in)
	if errors.Is(err, ErrNoRoom) || (err == nil && supplied != gaps.GetNotReadable()+gaps.GetNotArrived()) {
		return refusal
	}
	return err
}

// gapsIn counts the paths of an input that the list of its scope lacks.
func (i *Importer) gapsIn(ctx context.Context, in Input) (count int64, err error) {
	within := scopeOf(i.prefix, i.filter)
	r := &apiv1.ListRequest{Prefix: i.prefix, Check: apiv1.Check_CHECK_ALL, CheckExcept: within.except}
	ask := func() error {
		if len(r.GetPaths()) == 0 {
			return nil
		}
		_, err := i.Agent.CheckedEntries(ctx, r, func(named *apiv1.Gaps) error {
			count += named.GetNotReadable() + named.GetNotArrived()
			return nil
		}, func(*apiv1.Entry) error { return nil })
		r.Paths = nil
		return err
	}
	seen := map[[16]byte]bool{} // a stream may repeat a path
	read := in.Read
	if i.stream {
		read = in.Names
	}
	err = read(func(v *convert.Value) error {
		name := strings.TrimPrefix(v.Name, "/")
		path := record.Join(i.prefix, name)
		leftOut := v.Remark.IsSet() || v.IsPlace() || filter.LeftOut(name) != "" || strings.Contains("/"+name, "/.syncagent") || checkWritable(path) != nil
		inScope := len(within.only) == 0 || record.AnyCovers(within.only, path)
		if leftOut || i.leavesOutCopy(ctx, v) || !inScope || seen[hashOf(path)] {
			return nil
		}
		seen[hashOf(path)] = true
		r.Paths = append(r.Paths, path)
		if len(r.GetPaths()) < batch.MaxPaths {
			return nil
		}
		return ask()
	})
	if err == nil {
		err = ask()
	}
	return count, err
}
