package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

type compactOptions struct{ dryRun bool }

var _ = command("", rare, (*cli).runCompact, func(_ *cli, cmd *cobra.Command, o *compactOptions) {
	cmd.Use = "compact"
	cmd.SuggestFor = []string{"gc", "vacuum", "prune", "defrag", "clean"}
	cmd.Short = "Free the disk space of replaced and deleted values now"
	cmd.Long = `Free the disk space of replaced and deleted values now. Agents do this on their own; the command
is only useful before you retire a host.

Each agent compacts the writes that were made through it. All hosts then delete the old data.
Versions that this agent may still show as history (store.history) stay. The command prints how
much it frees; with --dry-run it only prints that.`
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "print what would be dropped, but change nothing")
})

func (c *cli) runCompact(ctx context.Context, _ []string, o compactOptions) error {
	compact := func(doing string, dryRun bool) (*apiv1.CompactResponse, error) {
		defer c.agentProgress(ctx, doing, "")()
		return askWithin(ctx, c.timeout, c.agent().Storage.Compact, &apiv1.CompactRequest{DryRun: dryRun})
	}
	r, err := compact("measuring", true)
	if err != nil {
		return err
	}
	if h := r.GetOwnHistory(); !c.json() {
		fmt.Fprintf(c.stdout, "%s of the writes made here count no more, %s do\n", byteCount(h.GetBytes()-h.GetNeededBytes()), byteCount(h.GetNeededBytes()))
	}
	if !o.dryRun {
		r, err = compact("compacting", false)
		if err != nil {
			return err
		}
	}
	h := r.GetOwnHistory()
	switch {
	case c.json():
		printJSON(c.stdout, map[string]any{
			"bytes": h.GetBytes(), "needed_bytes": h.GetNeededBytes(), "stays": h.GetStays(), "dropped_bytes": r.GetDroppedBytes(),
		})
	case !o.dryRun && h.GetStays() != "":
		fmt.Fprintln(c.stdout, h.GetStays())
	case !o.dryRun:
		fmt.Fprintf(c.stdout, "%s dropped\n", byteCount(r.GetDroppedBytes()))
	}
	return nil
}

func byteCount(n int64) string { return api.ByteCount(uint64(max(0, n))) }

// historyLine says how large the history that this agent wrote is, and when it goes.
func historyLine(h *apiv1.OwnHistory) string {
	line := byteCount(h.GetBytes()) + " of writes made here, " + byteCount(h.GetNeededBytes()) + " still count"
	switch {
	case h.GetStays() != "":
		return line + "; " + h.GetStays()
	case h.GetBytes() > h.GetNeededBytes():
		return line + "; the others go by themselves when they are more"
	}
	return line
}
