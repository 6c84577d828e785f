package main

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
)

// versionJSON is a line of history.
type versionJSON struct {
	api.EntryJSON
	Dropped bool   `json:"dropped,omitempty"`
	Host    string `json:"host,omitempty"`
}

type historyOptions struct {
	limit        int
	values, long bool
}

var _ = command("", "data", (*cli).runHistory, func(_ *cli, cmd *cobra.Command, o *historyOptions) {
	cmd.Use = "history PATH|PREFIX"
	cmd.SuggestFor = []string{"log", "versions", "blame", "who", "changes", "audit"}
	cmd.Short = "List the versions of a path, or who changed what below a prefix"
	cmd.Long = `List the known versions of a path, newest first, including those that lost to a later write
of another host. If a client signed a version with its own key, HOST is the host that took the
write.

For a prefix, list who last wrote or deleted each path below it, and when. If PREFIX is a path
itself, end it with a slash.

Replaced values are kept for seven days, or longer if store.history says so. Versions whose
value is gone are marked "dropped". "syncagent restore PATH VERSION" brings an earlier value back.`
	cmd.Flags().IntVarP(&o.limit, "limit", "n", 100, "list at most `N` versions, up to 1000")
	cmd.Flags().BoolVarP(&o.long, "long", "l", false, "on a terminal, print the versions in full")
	cmd.Flags().BoolVar(&o.values, "values", false, "with -o json, include the values")
})

func (c *cli) runHistory(ctx context.Context, words []string, o historyOptions) error {
	path, err := record.CleanPrefix(words[0])
	if err != nil {
		return err
	}
	if o.limit < 1 || o.limit > 1000 {
		return usagef("--limit %d: want 1 to 1000", o.limit)
	}
	if path == "/" || strings.HasSuffix(words[0], "/") {
		return c.historyBelow(ctx, path, nil, o)
	}
	request := &apiv1.HistoryRequest{Path: path, Limit: int32(o.limit), Values: o.values && c.json(), Hosts: true}
	r, err := ask(ctx, c, c.agent().KV.History, request)
	if e := api.ErrorOf(err); e != nil && e.Message == api.UnknownField { // an older agent does not name hosts
		request.Hosts = false
		r, err = ask(ctx, c, c.agent().KV.History, request)
	}
	if api.CodeOf(err) == api.CodeNotFound {
		return c.historyBelow(ctx, path, err, o)
	}
	if err != nil {
		return err
	}
	c.printHistory(r, o.long || !c.stdout.terminal())
	return nil
}

// historyBelow lists the last change of each path at and below a prefix, the latest first. It returns none if there are none.
func (c *cli) historyBelow(ctx context.Context, prefix string, none error, o historyOptions) error {
	ctx, cancel := c.streaming(ctx)
	defer cancel()
	bar := c.newProgress("reading", "paths")
	defer bar.end()
	var changes []*apiv1.Entry // the latest, and at most as many older ones
	total := 0
	latest := func() {
		slices.SortStableFunc(changes, func(a, b *apiv1.Entry) int { return cmp.Compare(b.GetVersion(), a.GetVersion()) })
		changes = changes[:min(o.limit, len(changes))]
	}
	for _, deleted := range []bool{false, true} {
		_, err := c.agent().Entries(ctx, &apiv1.ListRequest{Prefix: prefix, Deleted: deleted}, func(e *apiv1.Entry) error {
			total++
			bar.step()
			changes = append(changes, e)
			if len(changes) >= 2*o.limit+1000 {
				latest()
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if total == 0 {
		return none
	}
	latest()
	bar.end()
	showTable(c, changes, func(e *apiv1.Entry) any {
		return versionJSON{api.NewEntryJSON(e), e.GetDropped(), ""}
	}, []string{"WRITTEN", "AUTHOR", "BYTES", "PATH"}, func(e *apiv1.Entry) []string {
		return []string{timeOf(e.GetHlc()), authorOf(e), contentOf(e), e.GetPath()}
	})
	if total > o.limit {
		c.note("%d more paths changed earlier; use --limit to list more", total-o.limit)
	}
	return nil
}

// printHistory prints versions in full if long is set.
func (c *cli) printHistory(r *apiv1.HistoryResponse, long bool) {
	head := []string{"WRITTEN", "AUTHOR", "BYTES", "VERSION"}
	if len(r.GetHosts()) > 0 {
		head = append(head, "HOST")
	}
	showTable(c, r.GetEntries(), func(e *apiv1.Entry) any {
		return versionJSON{api.NewEntryJSON(e), e.GetDropped(), r.GetHosts()[e.GetVersion()]}
	}, head, func(e *apiv1.Entry) []string {
		version := e.GetVersion()
		if !long {
			version = shortVersion(version)
		}
		return []string{timeOf(e.GetHlc()), authorOf(e), contentOf(e), version, r.GetHosts()[e.GetVersion()]}[:len(head)]
	})
	if r.GetMore() {
		c.note("there are older versions; use --limit to list more")
	}
}

// contentOf describes a version in one word: its size, deleted or dropped.
func contentOf(e *apiv1.Entry) string {
	switch {
	case e.GetDropped():
		return "dropped"
	case e.GetDeleted():
		return "deleted"
	}
	return strconv.FormatInt(e.GetSize(), 10)
}
