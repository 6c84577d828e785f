package main

import (
	"bytes"
	"context"
	"encoding/binary"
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
			return c.explainMissing(ctx, path, o.ignoreNotFound(err), "syncagent rm -r")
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
		return c.explainMissing(ctx, path, o.ignoreNotFound(err), "syncagent rm -r")
	}
	c.printWrite(done, path+" deleted")
	return nil
}

// ignoreNotFound drops a "not found" error with --force.
func (o rmOptions) ignoreNotFound(err error) error {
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
	var paths spool // those that the user confirms: a path that is added in the meantime stays
	defer paths.close()
	bar := c.newProgress("listing", "paths")
	_, err = c.agent().Entries(ctx, &apiv1.ListRequest{Prefix: prefix, Names: true}, func(e *apiv1.Entry) error {
		bar.step()
		paths.add(e.GetPath())
		return nil
	})
	bar.end()
	switch {
	case err != nil:
		return err
	case paths.count == 0 && o.force:
		return nil
	case paths.count == 0:
		return api.Errorf(api.CodeNotFound, "nothing at or below %s", prefix)
	case o.dryRun:
		return paths.each(func(path string) error {
			_, err := fmt.Fprintln(c.stdout, path)
			return err
		})
	}
	if err := c.confirm(o.yes, fmt.Sprintf("delete %d paths at and below %s", paths.count, prefix)); err != nil {
		return err
	}
	return c.removeAll(ctx, w, &paths)
}

const (
	manyPaths   = 20_000  // from so many paths on, the agent's cache cannot hold what it reads for each of them
	sortedPaths = 100_000 // are in memory at a time
)

// removeAll deletes paths. A path that was deleted meanwhile is no error.
func (c *cli) removeAll(ctx context.Context, w *writer, paths *spool) error {
	var bar *progress
	if !c.stdout.terminal() { // there each write prints a line
		bar = c.newProgress("deleting", "paths")
	}
	defer bar.end()
	w.sent = func(r *apiv1.WriteResponse) {
		c.printWrite(r, fmt.Sprintf("%d of %d paths deleted", w.written, paths.count))
		bar.at(w.written, paths.count)
	}
	remove := func(path string) error { return w.add(ctx, path, 0, deleteOp(path)) }
	var err error
	if network, known := c.networkForOrder(ctx, paths); known {
		err = inOrderOfStore(network, paths, sortedPaths, remove)
	} else {
		err = paths.each(remove)
	}
	if err == nil {
		err = w.flush(ctx)
	}
	return w.failure(err, "deleted")
}

// networkForOrder returns the network of the agent if there are so many paths that their order matters. Without it deletes take longer.
func (c *cli) networkForOrder(ctx context.Context, paths *spool) (network record.NetworkID, known bool) {
	if paths.count <= manyPaths {
		return network, false
	}
	request := &apiv1.ClockRequest{}
	_ = paths.each(func(path string) error {
		request.Paths = []string{path}
		return errFirst
	})
	r, _ := ask(ctx, c, c.agent().KV.Clock, request) // no answer names no network
	network, err := record.ParseNetworkID(r.GetNetwork())
	return network, err == nil
}

// inOrderOfStore calls fn for paths in the order in which the agents of a network read them: by their keys, from the highest down. Then an
// agent steps from each path to the next, and reads each block of its disk once. Keys are hashes, so equal ranges of them have about as many
// paths: each pass over the spool sorts one range of about perPass paths.
func inOrderOfStore(network record.NetworkID, paths *spool, perPass int, fn func(path string) error) error {
	type keyed struct {
		key  record.Tag
		path string
	}
	var sorted []keyed
	passes := uint64((paths.count + perPass - 1) / perPass)
	for pass := range passes {
		sorted = sorted[:0]
		err := paths.each(func(path string) error {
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

func deleteOp(path string) *apiv1.Op {
	return &apiv1.Op{Op: &apiv1.Op_Delete{Delete: &apiv1.DeleteRequest{Path: path, AllowMissing: true}}}
}
