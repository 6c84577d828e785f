package main

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
)

type rmOptions struct {
	writeOptions
	recursive, yes, dryRun, force bool
	ifVersion                     string
}

var _ = command("", "data", (*cli).runRm, func(c *cli, cmd *cobra.Command, o *rmOptions) {
	cmd.Use = "rm PATH | rm -r PREFIX"
	cmd.SuggestFor = []string{"del", "delete", "remove"}
	cmd.Short = "Delete a path, or all paths below a prefix"
	cmd.Long = `Delete a path, or with -r all paths at and below a prefix.

rm -r asks for confirmation; in a script, pass -y. It deletes the paths that exist when it
starts, in atomic writes of up to 1,000 paths. Deleted values can be restored for seven days:
see syncagent history and syncagent restore.`
	cmd.Flags().BoolVarP(&o.recursive, "recursive", "r", false, "delete all paths at and below the prefix")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "print the paths that would be deleted, but delete nothing")
	cmd.Flags().BoolVarP(&o.force, "force", "f", false, "succeed even if there is nothing to delete")
	cmd.Flags().StringVar(&o.ifVersion, "if-version", "", "delete only if the current version on this agent is `V`")
	o.addKeyFlag(cmd)
	o.addWaitFlags(c, cmd)
	cmd.MarkFlagsMutuallyExclusive("if-version", "recursive")
})

func (c *cli) runRm(ctx context.Context, words []string, o rmOptions) error {
	w, err := c.newWriter(ctx, o.writeOptions)
	if err != nil {
		return err
	}
	remove := c.removeOne
	if o.recursive {
		remove = c.removeTree
	}
	if err := remove(ctx, w, words[0], o); err != nil {
		return err
	}
	return w.await(ctx)
}

func (c *cli) removeOne(ctx context.Context, w *writer, path string, o rmOptions) error {
	err := record.CheckPath(path)
	if err != nil {
		return err
	}
	r := &apiv1.DeleteRequest{Path: path}
	r.IfVersion, err = c.condition(ctx, path, o.ifVersion)
	if err != nil {
		return err
	}
	if o.dryRun || o.key != "" { // the agent may read what a key may only write
		_, err := ask(ctx, c, c.agent().KV.Get, &apiv1.GetRequest{Path: path, WithoutValue: true})
		if o.dryRun && err == nil {
			fmt.Fprintln(c.stdout, path)
		}
		if o.dryRun || err != nil && api.CodeOf(err) != api.CodeDenied {
			return c.explainMissing(ctx, path, o.forgive(err), "syncagent rm -r")
		}
		r.AllowMissing = true
	}
	ops := []*apiv1.Op{{Op: &apiv1.Op_Delete{Delete: r}}}
	done, err := w.write(ctx, ops, nil)
	if o.force && r.IfVersion == "" && api.CodeOf(err) == api.CodeDenied { // perhaps to see whether it is there
		r.AllowMissing = true
		done, err = w.write(ctx, ops, nil)
	}
	if err != nil {
		return c.explainMissing(ctx, path, o.forgive(err), "syncagent rm -r")
	}
	c.printWrite(done, path+" deleted")
	return nil
}

// forgive drops a "not found" error with --force.
func (o rmOptions) forgive(err error) error {
	if o.force && api.CodeOf(err) == api.CodeNotFound {
		return nil
	}
	return err
}

func (c *cli) removeTree(ctx context.Context, w *writer, prefix string, o rmOptions) error {
	prefix, err := record.CleanPrefix(prefix)
	if err != nil {
		return err
	}
	var paths []string
	done := c.busy("listing the paths")
	_, err = c.agent().Entries(ctx, &apiv1.ListRequest{Prefix: prefix, Names: true}, func(e *apiv1.Entry) error {
		paths = append(paths, e.GetPath())
		return nil
	})
	done()
	switch {
	case err != nil:
		return err
	case len(paths) == 0 && o.force:
		return nil
	case len(paths) == 0:
		return api.Errorf(api.CodeNotFound, "nothing at or below %s", prefix)
	case o.dryRun:
		for _, p := range paths {
			fmt.Fprintln(c.stdout, p)
		}
		return nil
	}
	if err := c.confirm(o.yes, fmt.Sprintf("delete %d paths at and below %s", len(paths), prefix)); err != nil {
		return err
	}
	if len(paths) > manyPaths {
		if r, err := ask(ctx, c, c.agent().KV.Clock, &apiv1.ClockRequest{Paths: paths[:1]}); err == nil { // else it takes longer
			inOrderOfStore(r.GetNetwork(), paths)
		}
	}
	return c.removeAll(ctx, w, paths)
}

// manyPaths is from how many paths on the agent's cache cannot hold what it reads for each of them.
const manyPaths = 20_000

// inOrderOfStore puts paths into the order in which the agents of a network store them. Then an agent reads each block of its disk
// once.
func inOrderOfStore(network string, paths []string) {
	id, err := record.ParseNetworkID(network)
	if err != nil {
		return
	}
	keys := make(map[string]record.Tag, len(paths))
	for _, p := range paths {
		keys[p] = id.PathKey(p)
	}
	slices.SortFunc(paths, func(a, b string) int {
		x, y := keys[a], keys[b]
		return bytes.Compare(x[:], y[:])
	})
}

// removeAll deletes paths. A path that was deleted meanwhile is no error.
func (c *cli) removeAll(ctx context.Context, w *writer, paths []string) error {
	bar := c.newProgress("paths", func() int { return len(paths) })
	defer bar.clear()
	w.sent = func(r *apiv1.WriteResponse) {
		bar.at(w.written, len(paths))
		c.printWrite(r, fmt.Sprintf("%d of %d paths deleted", w.written, len(paths)))
	}
	var err error
	for _, p := range paths {
		err = w.add(ctx, p, 0, deleteOp(p))
		if err != nil {
			break
		}
	}
	if err == nil {
		err = w.flush(ctx)
	}
	return w.failure(err, "deleted")
}

func deleteOp(path string) *apiv1.Op {
	return &apiv1.Op{Op: &apiv1.Op_Delete{Delete: &apiv1.DeleteRequest{Path: path, AllowMissing: true}}}
}
