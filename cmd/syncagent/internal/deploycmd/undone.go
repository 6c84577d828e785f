//go:build linux && !client

package deploycmd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/servicesedit"
	"syncagent/internal/deployrecord"
	"syncagent/internal/text/shell"
)

// This file keeps apply from bringing back what undo has taken back. The list that says so can be forged, so it only refuses a run.

// itemsOf returns an item for each setting that changes, or one for a service that comes or goes.
func itemsOf(c servicesedit.Change) (items []string) {
	head := fmt.Sprintf("%s: %s %s", c.Group, c.Verb, c.Service)
	switch c.Verb {
	case "add":
		return []string{fmt.Sprintf("%s %q", head, c.Settings)}
	case "remove":
		return []string{head}
	}
	for _, s := range c.Settings {
		items = append(items, fmt.Sprintf("%s %s %q", head, s.Name, s.New))
	}
	return items
}

// checkUndone refuses a run that would repeat something of an undone deploy.
func (c *comparison) checkUndone(ctx context.Context, env *cli.Env, overwrite bool) error {
	if c.records.denied != nil {
		return nil //nolint:nilerr // printNotes has said that the records cannot be read
	}
	list, entry, err := readUndone(ctx, env, c.records.name)
	if err != nil {
		return err
	}
	c.records.undone = entry
	if overwrite {
		return nil
	}
	for _, u := range slices.Backward(list) {
		returning, err := c.returning(ctx, env, u)
		if err != nil {
			return err
		}
		if len(returning) == 0 {
			continue
		}
		hint := "change or revert that in the files"
		if u.Commit != "" {
			hint = "change that in a commit, or run `git revert " + shell.Quote(u.Commit[:min(len(u.Commit), 12)]) + "`"
		}
		what := fmt.Sprintf("this would bring back what was undone of the deploy %s (by %s, %s)", api.ChangeID(u.ID), authorOf(entry), cli.TimeOf(entry.GetHlc()))
		return api.Errorf(api.CodePrecondition, "%s", cli.Listed(what, returning)).WithHint("%s\n`syncagent apply --overwrite` deploys it anyway", hint)
	}
	return nil
}

// returning describes what the run would repeat of an undone deploy.
func (c *comparison) returning(ctx context.Context, env *cli.Env, u deployrecord.Undone) (lines []string, _ error) {
	items := map[string]bool{}
	for _, item := range u.Items {
		items[item] = true
	}
	isUndone := func(item string) bool { return items[deployrecord.Item(item)] }
	if c.policyDiffers() {
		for _, line := range c.policy.Lines {
			if isUndone(line) {
				lines = append(lines, "policy: "+line)
			}
		}
	}
	if c.servicesDiffer() {
		for _, e := range c.services.FromPublished() {
			if slices.ContainsFunc(itemsOf(e), isUndone) {
				lines = append(lines, fmt.Sprintf("%s: %s %s", e.Group, e.Verb, e.Service))
			}
		}
	}
	for _, v := range c.values {
		for _, change := range v.Changes {
			item := valueItem(change.Path, change.Put == nil)
			returns, err := repeats(ctx, env, change, u, isUndone(item))
			if err != nil {
				return nil, err
			}
			if returns {
				lines = append(lines, item)
			}
		}
	}
	return lines, nil
}

// repeats reports whether a change of a value is that of an undone deploy. Listed says that the deploy has put or deleted the path too.
// Once the history has lost its content, any put of such a path counts.
func repeats(ctx context.Context, env *cli.Env, change importer.Change, u deployrecord.Undone, listed bool) (bool, error) {
	if (!listed && !u.More) || (listed && change.Put == nil) {
		return listed, nil
	}
	history, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: change.Path, Limit: api.MaxChanges})
	if code := api.CodeOf(err); err != nil && code != api.CodeNotFound && code != api.CodeDenied {
		return false, err
	}
	i := slices.IndexFunc(history.GetEntries(), func(e *apiv1.Entry) bool { return slices.Contains(u.Writes, writeOf(e.GetVersion()).WriteString()) })
	if i < 0 || history.GetEntries()[i].GetDropped() {
		return listed, nil
	}
	undone := history.GetEntries()[i]
	if undone.GetDeleted() || change.Put == nil {
		return undone.GetDeleted() && change.Put == nil, nil
	}
	if change.Put.Mode != nil && undone.Mode != nil && change.Put.GetMode() != undone.GetMode() {
		return false, nil
	}
	sum, err := change.Sum()
	if err != nil {
		return false, err
	}
	hash := sha256.New()
	err = env.Download(ctx, change.Path, undone.GetVersion(), func(_ *apiv1.Entry, content io.Reader) error {
		_, err := io.Copy(hash, content)
		return err
	})
	return bytes.Equal(hash.Sum(nil), sum), err
}

// forgetUndone follows a run. If the store now has all of a commit, that commit has changed the undone content or overwritten the undo,
// and a later one may bring the content back on purpose. Other checkouts lack uncommitted edits, so those prove nothing.
func (d *deploy) forgetUndone(ctx context.Context) {
	r := d.records
	unwritten := slices.ContainsFunc(d.report.lines, func(l *line) bool { return l.State == notApplied || l.State == partly })
	if ctx.Err() != nil || unwritten || r.undone == nil || d.isOlder() || (r.checkout.Commit != "" && d.edited()) {
		return
	}
	env, entry := d.env, r.undone
	signer, err := d.options.write.Agent(env)
	if err != nil {
		return
	}
	ctx, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	op := batch.DeleteOp(entry.GetPath())
	op.GetDelete().IfVersion = entry.GetVersion()
	_, _ = signer.Write(ctx, []*apiv1.Op{op}, nil) // a list that stays only asks for --overwrite
}
