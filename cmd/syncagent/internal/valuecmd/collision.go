package valuecmd

import (
	"context"
	"iter"
	"path"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/shell"
)

// The store allows a value at a path that has others below it, but no mirror can write both. So a copy makes no such pair of a value that
// it writes and one that was there. Pairs that the source or the target has already are no obstacle.

// targets are the paths that a copy writes.
type targets struct {
	isNew map[string]bool   // all paths: whether the path has no value yet
	dirs  map[string]string // the prefixes above new paths, each with one of these paths
}

func newTargets() targets { return targets{isNew: map[string]bool{}, dirs: map[string]string{}} }

func (t targets) add(at string, isNew bool) {
	t.isNew[at] = isNew
	if !isNew {
		return
	}
	for dir := range above(at) {
		t.dirs[dir] = at
	}
}

// check returns an error if the targets, which lie at or below a prefix, collide with other values. It cannot see those that the caller
// may not read.
func (t targets) check(ctx context.Context, env *cli.Env, prefix string) error {
	for dir := range above(prefix) {
		if e, _ := env.Newest(ctx, dir); e == nil { // the caller may have rights only further down
			continue
		}
		if err := t.checkBelow(ctx, env, dir); err != nil {
			return err
		}
	}
	_, err := env.Agent().Entries(ctx, &apiv1.ListRequest{Prefix: prefix, Names: true}, func(e *apiv1.Entry) error {
		if _, written := t.isNew[e.GetPath()]; written {
			return nil
		}
		for dir := range above(e.GetPath()) {
			if t.isNew[dir] {
				return cli.Usagef("%s is a prefix with %s below it, so no mirror could write a file there", dir, e.GetPath()).
					WithHint("`syncagent ls %s` lists its paths; to put a single value below it, end the target in a slash", shell.Quote(dir))
			}
		}
		return t.checkBelow(ctx, env, e.GetPath())
	})
	if api.CodeOf(err) == api.CodeDenied {
		return nil
	}
	return err
}

// checkBelow returns an error if a target would be the first path below a value.
func (t targets) checkBelow(ctx context.Context, env *cli.Env, value string) error {
	target, collides := t.dirs[value]
	if !collides {
		return nil
	}
	count, err := cli.Ask(ctx, env, env.Agent().KV.Count, &apiv1.CountRequest{Prefix: value})
	if err != nil || count.GetCount() > 1 {
		return err
	}
	return cli.Usagef("%s has a value, so no mirror could write %s below it", value, target).
		WithHint("move or remove %s first", shell.Quote(value))
}

// above returns the prefixes above a path, without the root.
func above(at string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for dir := path.Dir(at); len(dir) > 1; dir = path.Dir(dir) {
			if !yield(dir) {
				return
			}
		}
	}
}
