package valuecmd

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

type rmOptions struct {
	writer.Options
	recursive, yes, dryRun, force bool
	ifVersion                     string
}

// Rm returns the command `syncagent rm`.
func Rm(env *cli.Env) *cobra.Command {
	var o rmOptions
	cmd := &cobra.Command{
		Use:        "rm PATH | rm -r PREFIX",
		SuggestFor: []string{"del", "delete", "remove"},
		Short:      "Delete a path, or all paths below a prefix",
		Long: `Delete a path, or with -r all paths at and below a prefix. For seven days, "syncagent restore" can
bring them back.`,
		Example: `  # Delete one value
  syncagent rm /conf/old.ini

  # See what is below a prefix, then delete it without a question
  syncagent rm -r /conf/test --dry-run
  syncagent rm -r /conf/test --yes`,
		RunE: cli.RunWith(env, runRm, &o),
	}
	cmd.Flags().BoolVarP(&o.recursive, "recursive", "r", false, "delete all paths at and below the prefix")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "print the paths that would be deleted, but delete nothing")
	cmd.Flags().BoolVarP(&o.force, "force", "f", false, "succeed even if there is nothing to delete")
	cmd.Flags().StringVar(&o.ifVersion, "if-version", "", "delete only if the current version on this agent is `V`")
	o.AddKeyFlag(cmd)
	o.AddWaitFlags(env, cmd)
	cmd.MarkFlagsMutuallyExclusive("if-version", "recursive")
	return cmd
}

func runRm(ctx context.Context, env *cli.Env, args []string, o rmOptions) error {
	w, err := writer.New(ctx, env, o.Options)
	if err != nil {
		return err
	}
	if o.recursive {
		err = removeTree(ctx, env, w, args[0], o)
	} else {
		err = removeOne(ctx, env, w, args[0], o)
	}
	if o.dryRun {
		err = cli.NeedsRead(err, args[0])
	}
	if err != nil {
		return err
	}
	if w.Written > 0 && env.Stdout.IsTerminal() && !env.Quiet {
		mentionErase(ctx, env, args[0], o.recursive)
	}
	return w.Await(ctx)
}

// lookForPrivate is how long rm looks for a private value among those that it has deleted.
const lookForPrivate = time.Second

// mentionErase tells a user who has deleted a private value that it is still in the history.
func mentionErase(ctx context.Context, env *cli.Env, path string, recursive bool) {
	ctx, cancel := context.WithTimeout(ctx, lookForPrivate)
	defer cancel()
	private := false
	_, _ = env.Agent().Entries(ctx, &apiv1.ListRequest{Prefix: path, BeforeDelete: true}, func(e *apiv1.Entry) error { // it is only a hint
		private = filemode.Private(e.GetMode()) && (recursive || e.GetPath() == path)
		if private || !recursive {
			return errFirst
		}
		return nil
	})
	switch {
	case private && recursive:
		env.Note("private values stay in the history; `syncagent erase -r %s` removes them from every host", shell.Quote(path))
	case private:
		env.Note("the value stays in the history; `syncagent erase %s` removes it from every host", shell.Quote(path))
	}
}

func removeOne(ctx context.Context, env *cli.Env, w *writer.Writer, path string, o rmOptions) error {
	err := record.CheckPath(path)
	if err != nil {
		return err
	}
	r := &apiv1.DeleteRequest{Path: path}
	r.IfVersion, err = condition(ctx, env, path, o.ifVersion)
	if err != nil {
		return err
	}
	unconditional := o.force && r.IfVersion == ""
	if o.dryRun || o.Key != "" { // the agent may read what a key may only write
		_, err = cli.Ask(ctx, env, env.Agent().KV.Get, &apiv1.GetRequest{Path: path, WithoutValue: true})
		if o.dryRun {
			if unconditional && api.CodeOf(err) == api.CodeNotArrived {
				err = nil
			}
			if err == nil {
				w.Plan(path)
				fmt.Fprintln(env.Stdout, path)
			}
			return explainMissing(ctx, env, path, o.ignoreNotFound(err), "syncagent rm -r")
		}
		if api.CodeOf(err) == api.CodeDenied {
			err = nil
		}
		r.AllowMissing = true
	}
	var done *apiv1.WriteResponse
	if err == nil {
		done, err = w.Write(ctx, []*apiv1.Op{{Op: &apiv1.Op_Delete{Delete: r}}}, nil)
	}
	switch code := api.CodeOf(err); {
	case unconditional && (code == api.CodeDenied || code == api.CodeNotArrived): // it may be there
		done, err = w.Write(ctx, []*apiv1.Op{batch.DeleteOp(path)}, nil)
	case o.force && code == api.CodeNotFound && w.Waits():
		return expectAbsent(ctx, env, w, path, unconditional)
	case code == api.CodeNotArrived:
		e := api.ErrorOf(err)
		return e.WithHint("`syncagent rm -f %s` deletes whatever is there\n%s", shell.Quote(path), e.Hint)
	}
	if err != nil {
		return explainMissing(ctx, env, path, o.ignoreNotFound(err), "syncagent rm -r")
	}
	printWrite(env, done, path+" deleted")
	return nil
}

// expectAbsent makes --wait wait for the delete of a path that has no value here. If there is no delete it writes one, if it may: other
// hosts may have a value that this one has not heard of.
func expectAbsent(ctx context.Context, env *cli.Env, w *writer.Writer, path string, mayWrite bool) error {
	r, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: path, Limit: 1})
	if code := api.CodeOf(err); err != nil && code != api.CodeNotFound && code != api.CodeDenied {
		return err
	}
	for _, last := range r.GetEntries() {
		if last.GetDeleted() && last.GetExpires() == nil {
			w.Expect(path, last.GetVersion())
			return nil
		}
	}
	if !mayWrite {
		return nil
	}
	_, err = w.Write(ctx, []*apiv1.Op{batch.DeleteOp(path)}, nil)
	return err
}

// ignoreNotFound drops a "not found" error with --force.
func (o rmOptions) ignoreNotFound(err error) error {
	if o.force && api.CodeOf(err) == api.CodeNotFound {
		return nil
	}
	return err
}

func removeTree(ctx context.Context, env *cli.Env, w *writer.Writer, prefix string, o rmOptions) error {
	prefix, err := record.CleanPrefix(prefix)
	if err != nil {
		return err
	}
	var paths batch.Spool // those that the user confirms: a path that is added in the meantime stays
	defer paths.Close()
	own := batch.OwnBelow(prefix)
	err = listTree(ctx, env, prefix, own, &paths)
	if err == nil && paths.Count == 0 && o.force && !o.dryRun && w.Waits() { // other hosts may have values that this one has not heard of
		if err := w.CatchUp(ctx, prefix); err != nil {
			return err
		}
		err = listTree(ctx, env, prefix, own, &paths)
	}
	if err == nil && !o.dryRun { // an earlier run may have deleted some
		err = w.ExpectListed(ctx, &apiv1.ListRequest{Prefix: prefix, Deleted: true}, func(e *apiv1.Entry) bool { return !own.Spares(e.GetPath()) })
	}
	own.Note(env)
	switch {
	case err != nil:
		return err
	case paths.Count == 0 && o.force:
		return nil
	case paths.Count == 0:
		return api.Errorf(api.CodeNotFound, "nothing at or below %s", prefix)
	case o.dryRun:
		return paths.Each(func(path string) error {
			w.Plan(path)
			_, err := fmt.Fprintln(env.Stdout, path)
			return err
		})
	}
	if err := env.Confirm(o.yes, fmt.Sprintf("delete %s at and below %s", api.Counted(paths.Count, "path"), prefix)); err != nil {
		return err
	}
	return removeAll(ctx, env, w, &paths)
}

// listTree adds the paths at and below a prefix to a spool. It fails unless this host knows all of them.
func listTree(ctx context.Context, env *cli.Env, prefix string, own *batch.Own, paths *batch.Spool) error {
	bar := env.NewProgress("listing", "paths")
	request := &apiv1.ListRequest{Prefix: prefix, Names: true, Check: apiv1.Check_CHECK_ALL, CheckExcept: own.Prefixes()}
	judge := func(gaps *apiv1.Gaps) error {
		for _, path := range gaps.GetWithoutRoom() { // a delete needs only the name
			paths.Add(path)
			gaps.NotArrived--
		}
		return batch.CannotDelete(prefix, gaps)
	}
	_, err := env.Agent().CheckedEntries(ctx, request, judge, func(e *apiv1.Entry) error {
		bar.Step()
		if !own.Skips(e.GetPath()) {
			paths.Add(e.GetPath())
		}
		return nil
	})
	bar.End()
	return err
}

const (
	manyPaths   = 20_000  // from so many paths on, the agent's cache cannot hold what it reads for each of them
	sortedPaths = 100_000 // are in memory at a time
)

// removeAll deletes paths. A path that was deleted meanwhile is no error.
func removeAll(ctx context.Context, env *cli.Env, w *writer.Writer, paths *batch.Spool) error {
	var bar *cli.Progress
	if !env.Stdout.IsTerminal() { // there each write prints a line
		bar = env.NewProgress("deleting", "paths")
	}
	defer bar.End()
	w.OnWrite = func(r *apiv1.WriteResponse) {
		printWrite(env, r, fmt.Sprintf("%d of %s deleted", w.Written, api.Counted(paths.Count, "path")))
		bar.Set(w.Written, paths.Count)
	}
	remove := func(path string) error { return w.Add(ctx, path, 0, batch.DeleteOp(path)) }
	var err error
	if network, known := networkForOrder(ctx, env, paths); known {
		err = inOrderOfStore(network, paths, sortedPaths, remove)
	} else {
		err = paths.Each(remove)
	}
	if err == nil {
		err = w.Finish(ctx)
	}
	return w.Failure(err, "deleted")
}

// networkForOrder returns the network of the agent if there are so many paths that their order matters. Without it deletes take longer.
func networkForOrder(ctx context.Context, env *cli.Env, paths *batch.Spool) (network record.NetworkID, known bool) {
	if paths.Count <= manyPaths {
		return network, false
	}
	request := &apiv1.ClockRequest{}
	_ = paths.Each(func(path string) error {
		request.Paths = []string{path}
		return errFirst
	})
	r, _ := cli.Ask(ctx, env, env.Agent().KV.Clock, request) // no answer names no network
	network, err := record.ParseNetworkID(r.GetNetwork())
	return network, err == nil
}

// inOrderOfStore calls fn for paths in the order in which the agents of a network read them: by their keys, from the highest down. Then an
// agent steps from each path to the next, and reads each block of its disk once. Keys are hashes, so equal ranges of them have about as many
// paths: each pass over the spool sorts one range of about perPass paths.
func inOrderOfStore(network record.NetworkID, paths *batch.Spool, perPass int, fn func(path string) error) error {
	type keyed struct {
		key  record.Tag
		path string
	}
	var sorted []keyed
	passes := uint64((paths.Count + perPass - 1) / perPass)
	for pass := range passes {
		sorted = sorted[:0]
		err := paths.Each(func(path string) error {
			key := network.PathKey(path)
			if uint64(binary.BigEndian.Uint32(key[:]))*passes>>32 == passes-1-pass {
				sorted = append(sorted, keyed{key, path})
			}
			return nil
		})
		if err != nil {
			return err
		}
		slices.SortFunc(sorted, func(a, b keyed) int { return bytes.Compare(b.key[:], a.key[:]) })
		for _, one := range sorted {
			if err := fn(one.path); err != nil {
				return err
			}
		}
	}
	return nil
}
