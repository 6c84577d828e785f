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
	"syncagent/internal/record"
)

type lsOptions struct {
	long, count, deleted, values bool
	depth                        int // 0: no limit
	index                        string
}

// Ls returns the command `syncagent ls`.
func Ls(env *cli.Env) *cobra.Command {
	var o lsOptions
	cmd := &cobra.Command{
		Use:        "ls [PREFIX]",
		SuggestFor: []string{"list", "dir", "tree", "find", "search"},
		Short:      "List the paths at and below a prefix",
		Long:       `List the paths at and below PREFIX (default /), sorted, one per line.`,
		Example: `  # With mode, size, time and writer
  syncagent ls /conf -l

  # One level only, as for a directory
  syncagent ls / --depth 1

  # Search the values
  syncagent ls /conf --values | grep port

  # What was deleted, when and by whom?
  syncagent ls /conf --deleted -l`,
		RunE: cli.RunWith(env, runLs, &o),
	}
	cmd.Flags().BoolVarP(&o.long, "long", "l", false, "also print mode, size, time and writer")
	cmd.Flags().BoolVar(&o.count, "count", false, "print only the number of paths")
	cmd.Flags().StringVar(&o.index, "index", "", "list only the paths with `NAME=VALUE` in an index")
	cmd.Flags().BoolVar(&o.deleted, "deleted", false, "list what was deleted or has expired")
	cmd.Flags().BoolVar(&o.values, "values", false, "also print the values")
	cmd.Flags().IntVar(&o.depth, "depth", 0, "list at most `N` levels below PREFIX")
	cmd.MarkFlagsMutuallyExclusive("depth", "count")
	cmd.MarkFlagsMutuallyExclusive("deleted", "index", "count")
	return cmd
}

func runLs(ctx context.Context, env *cli.Env, args []string, o lsOptions) error {
	if o.depth < 0 || o.depth == 0 && env.Given("depth") {
		return cli.Usagef("--depth %d: want 1 or more", o.depth)
	}
	if o.deleted {
		env.Ignored("--deleted lists no values; `syncagent history PATH --values` does", "values")
		o.values = false
	}
	if o.count {
		env.Ignored("--count prints only a number", "long", "values")
		return countPaths(ctx, env, args)
	}
	prefix, err := prefixOf(env, args)
	if err != nil {
		return err
	}
	r := &apiv1.ListRequest{Prefix: prefix, Values: o.values, Deleted: o.deleted, Check: apiv1.Check_CHECK_ARRIVED}
	if o.index != "" {
		var ok bool
		r.Index, r.IndexValue, ok = strings.Cut(o.index, "=")
		if !ok || r.Index == "" {
			return cli.Usagef("--index %q: want NAME=VALUE", o.index).WithHint("the indexes are defined under indexes in the agent's configuration")
		}
	}
	r.Names = !o.long && !env.JSON() && !o.values && !o.deleted && r.GetIndex() == ""
	if r.GetIndex() == "" {
		r.Depth = uint32(min(o.depth, record.MaxPath))
	}
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	out := &listing{env: env, lsOptions: o, prefix: prefix, out: bufio.NewWriter(env.Stdout)}
	var missing error
	_, err = env.Agent().CheckedEntries(ctx, r, func(gaps *apiv1.Gaps) error {
		missing = api.AwaitedError(prefix, gaps, false)
		return nil
	}, out.add)
	out.flush()
	if err == nil && missing != nil {
		env.Warn("the list is incomplete: %v", missing)
	}
	if err == nil && out.lines == 0 && env.Stdout.IsTerminal() {
		env.Note("no such paths at or below %s", prefix)
	}
	return err
}

// listing prints the entries of ls while they arrive, in the order of their paths.
type listing struct {
	lsOptions
	env    *cli.Env
	prefix string
	out    *bufio.Writer // its errors stay in env.Stdout

	lines  int
	folded string      // the last prefix that --depth printed in place of the paths below it
	rows   [][]string  // of -l, not printed yet
	widths cli.Columns // of the rows printed so far
}

func (l *listing) add(e *apiv1.Entry) error {
	switch above := record.Fold(l.prefix, e.GetPath(), l.depth); {
	case above == "":
		l.printEntry(e)
	case above != l.folded:
		l.folded = above
		l.print(map[string]string{"prefix": above}, []string{"-", "-", "-", "-"}, above)
	}
	return nil
}

func (l *listing) printEntry(e *apiv1.Entry) {
	switch {
	case l.env.JSON():
		l.print(api.NewEntryJSON(e), nil)
	case l.values:
		l.print(nil, l.details(e), e.GetPath(), valueText(e))
	default:
		l.print(nil, l.details(e), e.GetPath())
	}
}

// print prints one line: result with -o json, else the cells, after the details with -l.
func (l *listing) print(result any, details []string, cells ...string) {
	l.lines++
	switch {
	case l.env.JSON():
		cli.PrintJSON(l.out, result)
	case l.long:
		l.addRow(append(details, cells...))
	default:
		fmt.Fprintln(l.out, strings.Join(cells, "\t"))
	}
}

func (l *listing) addRow(row []string) {
	if l.lines == 1 {
		head := []string{"MODE", "SIZE", "MODIFIED", "WRITER", "PATH"}
		if l.values {
			head = append(head, "VALUE")
		}
		l.rows = append(l.rows, head)
	}
	l.rows = append(l.rows, row)
	if len(l.rows) == rowsAtOnce {
		l.flush()
	}
}

func (l *listing) flush() {
	l.widths.Print(l.out, l.rows)
	l.rows = l.rows[:0]
	_ = l.out.Flush()
}

// rowsAtOnce is how many rows ls -l aligns before it prints them, so that it neither collects a long list nor keeps it back.
const rowsAtOnce = 1000

// details returns the columns that -l prints before the path.
func (l *listing) details(e *apiv1.Entry) []string {
	if !l.long {
		return nil
	}
	mode := "-"
	if e.Mode != nil {
		mode = fmt.Sprintf("%04o", e.GetMode())
	}
	return []string{mode, strconv.FormatInt(e.GetSize(), 10), cli.TimeOf(e.GetHlc()), api.AuthorOf(e)}
}

func countPaths(ctx context.Context, env *cli.Env, words []string) error {
	prefix, err := prefixOf(env, words)
	if err != nil {
		return err
	}
	missing := api.AwaitedError(prefix, env.Awaited(ctx, prefix), false) // first, so that what arrives meanwhile is counted
	r, err := cli.Ask(ctx, env, env.Agent().KV.Count, &apiv1.CountRequest{Prefix: prefix})
	if err != nil {
		return err
	}
	env.Show(map[string]any{"prefix": prefix, "count": r.GetCount()}, func() { fmt.Fprintln(env.Stdout, r.GetCount()) })
	if missing != nil {
		env.Warn("the count is incomplete: %v", missing)
	}
	return nil
}
