package valuecmd

import (
	"bufio"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

type lsOptions struct {
	long, count, deleted, values bool
	index                        string
}

// Ls returns the command `syncagent ls`.
func Ls(env *cli.Env) *cobra.Command {
	var o lsOptions
	cmd := &cobra.Command{
		Use:        "ls [PREFIX]",
		SuggestFor: []string{"list", "dir", "tree", "find", "search"},
		Short:      "List the paths at and below a prefix",
		Long: "List the paths at and below PREFIX (default /), sorted, one per line. The list is a\nconsistent snapshot: it contains all of a write or nothing of it.\n\n" +
			"--index lists the paths that have a value in an index of the agent's configuration, for\nexample all services whose JSON has meta.owner: ann.\n\n" +
			"--deleted lists the paths that were deleted or have expired; with -l also when, and who did\nit. syncagent restore brings them back.",
		Example: "  syncagent ls /services -l\n  syncagent ls --index owner=ann\n  syncagent ls --deleted /conf",
		RunE:    cli.RunWith(env, runLs, &o),
	}
	cmd.Flags().BoolVarP(&o.long, "long", "l", false, "also print mode, size, time and writer")
	cmd.Flags().BoolVar(&o.count, "count", false, "print only the number of paths")
	cmd.Flags().StringVar(&o.index, "index", "", "list only the paths with `NAME=VALUE` in an index")
	cmd.Flags().BoolVar(&o.deleted, "deleted", false, "list what was deleted or has expired")
	cmd.Flags().BoolVar(&o.values, "values", false, "with -o json, include the values")
	cmd.MarkFlagsMutuallyExclusive("deleted", "index", "count")
	return cmd
}

func runLs(ctx context.Context, env *cli.Env, args []string, o lsOptions) error {
	if o.count {
		return countPaths(ctx, env, args)
	}
	prefix, err := prefixOf(env, args)
	if err != nil {
		return err
	}
	r := &apiv1.ListRequest{Prefix: prefix, Values: o.values, Deleted: o.deleted}
	if o.index != "" {
		var ok bool
		r.Index, r.IndexValue, ok = strings.Cut(o.index, "=")
		if !ok || r.Index == "" {
			return cli.Usagef("--index %q: want NAME=VALUE", o.index).WithHint("the indexes are defined under indexes in the agent's configuration")
		}
	}
	r.Names = !o.long && !env.JSON() && !o.values && !o.deleted && r.GetIndex() == ""
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	out := bufio.NewWriter(env.Stdout)
	rows := [][]string{{"MODE", "SIZE", "MODIFIED", "WRITER", "PATH"}}
	var widths cli.Columns
	listed := 0
	_, err = env.Agent().Entries(ctx, r, func(e *apiv1.Entry) error {
		listed++
		switch {
		case env.JSON():
			cli.PrintJSON(out, api.NewEntryJSON(e))
		case o.long:
			rows = append(rows, longRow(e))
			if len(rows) == rowsAtOnce {
				widths.Print(out, rows)
				rows = rows[:0]
			}
		default:
			fmt.Fprintln(out, e.GetPath())
		}
		return nil
	})
	if o.long && !env.JSON() && listed > 0 {
		widths.Print(out, rows)
	}
	_ = out.Flush() // stdout keeps its error
	if err == nil && listed == 0 && env.Stdout.IsTerminal() {
		env.Note("no such paths at or below %s", prefix)
	}
	return err
}

// rowsAtOnce is how many rows ls -l aligns before it prints them, so that it neither collects a long list nor keeps it back.
const rowsAtOnce = 1000

func longRow(e *apiv1.Entry) []string {
	mode := "-"
	if e.Mode != nil {
		mode = fmt.Sprintf("%04o", e.GetMode())
	}
	return []string{mode, strconv.FormatInt(e.GetSize(), 10), cli.TimeOf(e.GetHlc()), cli.AuthorOf(e), e.GetPath()}
}

func countPaths(ctx context.Context, env *cli.Env, words []string) error {
	prefix, err := prefixOf(env, words)
	if err != nil {
		return err
	}
	r, err := cli.Ask(ctx, env, env.Agent().KV.Count, &apiv1.CountRequest{Prefix: prefix})
	if err != nil {
		return err
	}
	env.Show(map[string]any{"prefix": prefix, "count": r.GetCount()}, func() { fmt.Fprintln(env.Stdout, r.GetCount()) })
	return nil
}

// Count returns the command `syncagent count`, the old name of `syncagent ls --count`.
func Count(env *cli.Env) *cobra.Command {
	return cli.OldName("count [PREFIX]", "ls --count", cli.Run(env, countPaths))
}
