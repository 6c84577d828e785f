//go:build linux && !client

package deploycmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/deployrecord"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// leftBehind has the values that earlier runs wrote, and that the deploy file no longer selects. Apply never deletes them, because only
// records name them, and a record can be forged.
type leftBehind struct {
	paths  []string
	others []string // the other paths below listed
	listed []string // prefixes that the caller has read in full
	hidden []string // prefixes that may have more of them, and that the caller may not read in full
}

// findLeft lists the selections that the deploy file has changed or lost. It asks the agent nothing if there are none.
func (r *records) findLeft(ctx context.Context, env *cli.Env) (left leftBehind, err error) {
	var dropped []deployrecord.Value
	for _, prefix := range outermost(deployrecord.Without(r.latest.Selects, r.checkout.Selects)) {
		complete, err := listValues(ctx, env, prefix, func(v deployrecord.Value, isRegistration bool) {
			if !isRegistration && r.latest.Drops(v.Path, r.checkout.Selects) { // a host that deploys may have both
				dropped = append(dropped, v)
			} else {
				left.others = append(left.others, v.Path)
			}
		})
		switch {
		case err != nil:
			return left, err
		case complete:
			left.listed = append(left.listed, prefix)
		default:
			left.hidden = append(left.hidden, prefix)
		}
	}
	byAuthor := map[string]deployrecord.Stored{r.latest.Author: r.latest}
	for _, v := range dropped {
		if _, read := byAuthor[v.Author]; !read {
			byAuthor[v.Author], err = r.lastBy(ctx, env, v.Author)
			if err != nil {
				return left, err
			}
		}
		if byAuthor[v.Author].Vouches(v) {
			left.paths = append(left.paths, v.Path)
		} else {
			left.others = append(left.others, v.Path)
		}
	}
	return left, nil
}

// outermost returns prefixes that cover some selections, and of which none covers another.
func outermost(all []deployrecord.Selection) (prefixes []string) {
	var subtrees []string
	for _, s := range all {
		subtrees = append(subtrees, s.Subtrees()...)
	}
	slices.Sort(subtrees)
	for _, prefix := range subtrees {
		if !record.AnyCovers(prefixes, prefix) {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}

// listValues calls fn for the values at and below a prefix. It reports whether the policy has hidden none of them.
func listValues(ctx context.Context, env *cli.Env, prefix string, fn func(v deployrecord.Value, isRegistration bool)) (complete bool, err error) {
	judge := func(gaps *apiv1.Gaps) error {
		complete = !gaps.GetDenied() && gaps.GetNotReadable() == 0
		return api.AwaitedError(prefix, gaps, true)
	}
	_, err = env.Agent().CheckedEntries(ctx, &apiv1.ListRequest{Prefix: prefix, Check: apiv1.Check_CHECK_ALL}, judge, func(e *apiv1.Entry) error {
		version, _, err := record.ParseVersion(e.GetVersion())
		fn(deployrecord.Value{Path: e.GetPath(), Author: e.GetAuthor(), Version: version}, e.GetRegistration())
		return err
	})
	if code := api.CodeOf(err); code == api.CodeDenied || code == api.CodeBadPath { // a pattern may name what no path can
		return code == api.CodeBadPath, nil
	}
	return complete, err
}

// lastBy returns the last record of an author, or the zero value, which vouches for nothing.
func (r *records) lastBy(ctx context.Context, env *cli.Env, author string) (deployrecord.Stored, error) {
	entry, err := readEntry(ctx, env, r.name.By(author))
	if err != nil || entry == nil {
		return deployrecord.Stored{}, err
	}
	stored, _ := storedOf(entry)
	return stored, nil
}

// maxDeletes limits the commands in one hint.
const maxDeletes = 20

// deletes returns the lines of a hint with commands that delete the values, and nothing else, even after a run has written some paths.
func (l leftBehind) deletes(written []string, quotedFlags string) string {
	var commands []string
	trees, single := deployrecord.Trees(l.paths, slices.Concat(l.others, written), l.listed)
	for _, prefix := range trees {
		commands = append(commands, "syncagent rm -r "+shell.Quote(prefix)+quotedFlags)
	}
	for _, at := range single {
		commands = append(commands, "syncagent rm "+shell.Quote(at)+quotedFlags)
	}
	if len(commands) > maxDeletes {
		commands = append(commands[:maxDeletes:maxDeletes], fmt.Sprintf("and %d more; `syncagent plan` lists all paths", len(commands)-maxDeletes))
	}
	return "  " + strings.Join(commands, "\n  ")
}

// leftError names both ways out, in an order that takes no file from a host before its replacement is there.
func (c *comparison) leftError(ctx context.Context, env *cli.Env) error {
	r := c.records
	var written []string
	for _, v := range c.values {
		written = append(written, v.Paths()...)
	}
	deletes := r.left.deletes(written, c.quotedFlags)
	hint := "delete them:\n" + deletes + "\nor leave them in the store: `syncagent apply --leave-behind`"
	needed := c.services.Needed(ctx, env, r.left.paths)
	switch {
	case slices.ContainsFunc(r.left.paths, func(at string) bool { return needed[at] }):
		hint = "services need them until this commit is in force, so first run `syncagent apply --leave-behind`\nafterwards you can delete them:\n" + deletes
	case len(written) > 0:
		hint += "\nhosts lose deleted files at once; to rename files in one write, keep both names in `include` for one commit"
	}
	if relation := r.relation(); r.latest.File != r.path || relation == deployrecord.Unknown || relation == deployrecord.Beside {
		// This comes first, because the deletes would take the files of the other deploy from its hosts.
		hint = fmt.Sprintf("if they belong to another repository or deploy file with the name %s, set another `name` in this one\notherwise %s", r.name, hint)
	}
	count := api.Counted(len(r.left.paths), "value")
	return api.Errorf(api.CodePrecondition, "the deploy file no longer selects %s that it has deployed: %s", count, cli.Some(r.left.paths)).WithHint("%s", hint)
}
