//go:build linux && !client

package datacmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/unary"
)

type compactOptions struct{ dryRun bool }

// Compact returns the command `syncagent compact`.
func Compact(env *cli.Env) *cobra.Command {
	var o compactOptions
	cmd := &cobra.Command{
		Use:        "compact",
		SuggestFor: []string{"gc", "vacuum", "prune", "defrag", "clean"},
		Short:      "Free the disk space of replaced and deleted values now",
		Long: `Free the disk space of replaced and deleted values now. Agents do this automatically; the command
is only useful before you retire a host.`,
		Example: `  syncagent compact --dry-run`,
		RunE:    cli.RunWith(env, runCompact, &o),
	}
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "print what would be dropped, but change nothing")
	return cmd
}

func runCompact(ctx context.Context, env *cli.Env, _ []string, o compactOptions) error {
	compact := func(doing string, dryRun bool) (*apiv1.CompactResponse, error) {
		defer env.AgentProgress(ctx, doing, "")()
		return unary.Call(ctx, env.Timeout, env.Agent().Storage.Compact, &apiv1.CompactRequest{DryRun: dryRun})
	}
	r, err := compact("measuring", true)
	if err != nil {
		return err
	}
	if h := r.GetOwnHistory(); !env.JSON() {
		fmt.Fprintf(env.Stdout, "%s of the writes made here can be freed, %s are in use, both without their values\n",
			cli.ByteCount(h.GetBytes()-h.GetNeededBytes()), cli.ByteCount(h.GetNeededBytes()))
	}
	if !o.dryRun {
		r, err = compact("compacting", false)
		if err != nil {
			return err
		}
	}
	h := r.GetOwnHistory()
	switch {
	case env.JSON():
		cli.PrintJSON(env.Stdout, map[string]any{
			"bytes": h.GetBytes(), "needed_bytes": h.GetNeededBytes(), "stays": h.GetStays(), "dropped_bytes": r.GetDroppedBytes(),
		})
	case !o.dryRun && h.GetStays() != "":
		fmt.Fprintln(env.Stdout, h.GetStays())
	case !o.dryRun:
		fmt.Fprintf(env.Stdout, "%s dropped\n", cli.ByteCount(r.GetDroppedBytes()))
	}
	return nil
}
