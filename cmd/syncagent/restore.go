package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
)

type restoreOptions struct {
	writeOptions
	ifVersion, at string
	dryRun, yes   bool
	deleted       bool
}

var _ = command("", "data", (*cli).runRestore, func(c *cli, cmd *cobra.Command, o *restoreOptions) {
	cmd.Use = "restore PATH VERSION | restore PREFIX --at TIME | restore PREFIX --deleted"
	cmd.SuggestFor = []string{"undo", "revert", "rollback", "undelete", "recover"}
	cmd.Short = "Undo changes of a path, or of everything below a prefix"
	cmd.Long = `Undo changes of a path, or of everything below a prefix.

restore PATH VERSION restores one version that "syncagent history" lists.

restore PREFIX --at TIME brings everything at and below PREFIX back to its state at TIME. Values
that were deleted or changed since then come back. Paths that were added since then are deleted,
after a question; in a script, pass -y. TIME is an age such as 10m or 2d, a time of today such
as 10:30, or one such as 2026-12-18T10:30:00Z.

restore PREFIX --deleted brings back what was deleted at and below PREFIX, with its last value.
"syncagent ls --deleted" lists it. Other paths do not change.

--dry-run prints what would change. A restore is an ordinary write: it creates new versions and
needs the right to write. It changes up to 1,000 paths at once. Restored values do not expire.
Old values are kept for seven days, or longer if store.history says so.`
	cmd.Example = "  syncagent restore /conf --at 10m --dry-run\n  syncagent restore /conf --at 10m"
	cmd.Args = args(2, "PATH")
	cmd.Flags().StringVar(&o.ifVersion, "if-version", "", "write only if the current version on this agent is `V`")
	cmd.Flags().StringVar(&o.at, "at", "", "restore everything at and below PREFIX as it was at `TIME`, a time or an age")
	cmd.Flags().BoolVar(&o.deleted, "deleted", false, "restore what was deleted at and below PREFIX")
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "with --at or --deleted, print what would change, but change nothing")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "with --at, delete what is newer without asking")
	o.addWaitFlags(c, cmd)
	cmd.MarkFlagsMutuallyExclusive("if-version", "at", "deleted")
})

func (c *cli) runRestore(ctx context.Context, words []string, o restoreOptions) error {
	w, err := c.newWriter(ctx, o.writeOptions)
	if err != nil {
		return err
	}
	at := words[0]
	switch many := o.at != "" || o.deleted; {
	case at != "" && at[0] != '/' && isFile(at):
		return usagef("%s is a file, not a path", at).
			WithHint("to fill a stopped agent's store from a backup: syncagent restore-backup %s\nto take single values from it: syncagent export PREFIX DIR --backup %[1]s", at)
	case many && len(words) == 2:
		return usagef("name a VERSION, --at TIME or --deleted, not two of them")
	case !many && len(words) == 1:
		return usagef("which version of %s?", at).
			WithHint("`syncagent history %s` lists them; `syncagent restore %s --at 10m` restores how it was 10 minutes ago, and with --deleted what was deleted", at, at)
	case !many && o.dryRun:
		return usagef("--dry-run goes with --at and --deleted")
	}
	if len(words) == 1 {
		err = c.restoreTree(ctx, w, at, o)
	} else {
		err = c.restoreVersion(ctx, w, at, words[1], o)
	}
	if err != nil {
		return err
	}
	return w.await(ctx)
}

func (c *cli) restoreVersion(ctx context.Context, w *writer, path, version string, o restoreOptions) error {
	err := record.CheckPath(path)
	if err != nil {
		return err
	}
	version, err = c.wholeVersion(ctx, path, version)
	if err != nil {
		return err
	}
	if version == "" {
		return api.Errorf(api.CodeNotFound, "%s has no such version", path).WithHint("`syncagent history %s` lists the versions", path)
	}
	r := &apiv1.RestoreRequest{Path: path, Version: version}
	r.IfVersion, err = c.condition(ctx, path, o.ifVersion)
	if err != nil {
		return err
	}
	done, err := w.restore(ctx, r)
	if err != nil {
		return err
	}
	c.printWrite(done, path+" restored")
	return nil
}

// restoreTree restores what has changed below a prefix since a time, or what was deleted.
func (c *cli) restoreTree(ctx context.Context, w *writer, prefix string, o restoreOptions) error {
	prefix, err := record.CleanPrefix(prefix)
	if err != nil {
		return err
	}
	now := time.Now()
	at := now
	if !o.deleted {
		at, err = parseMoment("--at", o.at, now)
		if err != nil {
			return err
		}
	}
	w.dryRun = o.dryRun
	r := restorer{writer: w}
	when := ""
	if o.deleted {
		err = r.restoreDeleted(ctx, prefix)
	} else {
		when = ", as it was at " + at.UTC().Format(time.RFC3339)
		err = r.restoreSince(ctx, prefix, at, o.yes)
	}
	if err == nil {
		err = r.flush(ctx)
	}
	if err != nil {
		return r.failure(err, "restored")
	}
	unless := ""
	if o.dryRun {
		unless = "nothing has changed; without --dry-run: "
	}
	c.note("%s%d paths restored, %d deleted%s", unless, r.restored, r.deleted, when)
	if r.restored+r.deleted > 0 && !o.dryRun {
		c.note("to undo this: syncagent restore %s --at %s", prefix, now.UTC().Format(time.RFC3339Nano))
	}
	if r.lost > 0 {
		return api.Errorf("partly", "%d paths stay as they are: this agent no longer has what they were", r.lost).
			WithHint("another agent may keep more (store.history), or a backup has it")
	}
	return nil
}

// restorer writes entries as they were.
type restorer struct {
	*writer
	bar                     *progress
	restored, deleted, lost int
}

// restoreSince restores what has changed since a time. It asks before it deletes what is newer.
func (r *restorer) restoreSince(ctx context.Context, prefix string, at time.Time, yes bool) error {
	changed := 0 // unknown
	if !yes && !r.dryRun {
		var err error
		changed, err = r.confirmDeletes(ctx, prefix, at)
		if err != nil {
			return err
		}
	}
	r.bar = r.newProgress("restoring", "paths")
	defer r.bar.end()
	r.bar.at(0, changed)
	_, err := r.agent.Entries(ctx, &apiv1.ListRequest{Prefix: prefix, ChangedSince: at.UnixMilli(), Values: true}, func(e *apiv1.Entry) error {
		return r.restoreEntry(ctx, e) // the list is of one state: what is written meanwhile does not change it
	})
	return err
}

// confirmDeletes asks before a restore that would delete what is newer. It returns how many paths have changed.
func (r *restorer) confirmDeletes(ctx context.Context, prefix string, at time.Time) (changed int, err error) {
	newer := 0
	bar := r.cli.newProgress("comparing", "changed paths")
	_, err = r.agent.Entries(ctx, &apiv1.ListRequest{Prefix: prefix, ChangedSince: at.UnixMilli()}, func(e *apiv1.Entry) error {
		changed++
		bar.step()
		if e.GetDeleted() {
			newer++
		}
		return nil
	})
	bar.end()
	if err != nil || newer == 0 {
		return changed, err
	}
	return changed, r.cli.confirm(false, fmt.Sprintf("delete %d paths at and below %s that were not there at %s", newer, prefix, at.UTC().Format(time.RFC3339)))
}

// restoreDeleted restores what was deleted. What has expired stays away.
func (r *restorer) restoreDeleted(ctx context.Context, prefix string) error {
	r.bar = r.newProgress("restoring", "paths")
	defer r.bar.end()
	_, err := r.agent.Entries(ctx, &apiv1.ListRequest{Prefix: prefix, BeforeDelete: true, Values: true}, func(e *apiv1.Entry) error {
		return r.restoreEntry(ctx, e)
	})
	if e := api.ErrorOf(err); e != nil && e.Message == api.UnknownField && r.restored+r.lost == 0 {
		return r.restoreByHistory(ctx, prefix)
	}
	return err
}

// restoreByHistory is restoreDeleted for an older agent, with a request for each path.
func (r *restorer) restoreByHistory(ctx context.Context, prefix string) error {
	_, err := r.agent.Entries(ctx, &apiv1.ListRequest{Prefix: prefix, Deleted: true}, func(e *apiv1.Entry) error {
		if e.GetExpires() != nil {
			return nil
		}
		h, err := ask(ctx, r.cli, r.agent.KV.History, &apiv1.HistoryRequest{Path: e.GetPath(), Limit: 100, Values: true})
		if err != nil {
			return err
		}
		for _, old := range h.GetEntries() {
			switch {
			case old.GetExpires() != nil && old.GetExpires().AsTime().Before(time.Now()):
				return nil
			case !old.GetDeleted():
				return r.restoreEntry(ctx, old)
			}
		}
		return r.restoreEntry(ctx, &apiv1.Entry{Path: e.GetPath(), Dropped: true}) // only the delete is left
	})
	return err
}

func (r *restorer) restoreEntry(ctx context.Context, e *apiv1.Entry) error {
	r.bar.step()
	path := e.GetPath()
	switch {
	case e.GetDropped():
		r.lost++
		r.bar.clear()
		fmt.Fprintf(r.cli.stderr, "syncagent: %s stays as it is\n", path)
		return nil
	case e.GetDeleted():
		r.deleted++
		return r.change(ctx, "delete", path, 0, deleteOp(path))
	}
	r.restored++
	if !e.GetLarge() {
		put := &apiv1.PutRequest{Path: path, Value: e.GetValue(), Mode: e.Mode, DefaultMode: e.Mode == nil, Narrow: true}
		return r.change(ctx, "restore", path, len(put.Value), &apiv1.Op{Op: &apiv1.Op_Put{Put: put}})
	}
	r.say("restore", path)
	if r.dryRun {
		return nil
	}
	if err := r.flush(ctx); err != nil {
		return err
	}
	_, err := r.restore(ctx, &apiv1.RestoreRequest{Path: path, Version: e.GetVersion()})
	return err
}
