package valuecmd

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/valuediff"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// Diff returns the command `syncagent diff`.
func Diff(env *cli.Env) *cobra.Command {
	var o valuediff.Options
	cmd := &cobra.Command{
		Use:   "diff PATH [VERSION]",
		Short: "Show how the value of a path has changed",
		Long: `Print a unified diff between an earlier version of a path and its current value. VERSION is one
that "syncagent history" lists; the default is the previous one.`,
		Example: `  # What did the last write change?
  syncagent diff /conf/app.ini`,
		RunE: cli.RunWith(env, runDiff, &o),
	}
	o.AddRevealFlag(cmd)
	return cmd
}

func runDiff(ctx context.Context, env *cli.Env, args []string, o valuediff.Options) error {
	path := args[0]
	if !strings.Contains(path, "/") {
		return cli.Usagef("diff compares two versions of a path, which begins with /").WithHint("`syncagent doctor PEER` compares this host with another one")
	}
	if err := record.CheckPath(path); err != nil {
		return err
	}
	if len(args) == 2 && strings.ContainsAny(args[1], "/@") {
		return notAVersion(path, args[1])
	}
	current, err := env.Newest(ctx, path)
	if err != nil {
		return err
	}
	history, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: path, Limit: 1000})
	if err != nil {
		return explainMissing(ctx, env, path, err, "syncagent ls")
	}
	var earlier *apiv1.Entry
	if len(args) == 1 {
		earlier, err = previous(path, history.GetEntries(), current)
	} else {
		earlier, err = named(ctx, env, path, history.GetEntries(), args[1])
	}
	switch {
	case err != nil:
		return err
	case earlier.GetAwaited():
		return api.Errorf(api.CodeNotArrived, "the earlier version of %s has not arrived on this host", path).WithHint("%s", api.CodeNotArrived.Hint())
	case earlier.GetDropped():
		return noEarlier(path)
	}
	printer := o.Printer(env)
	before, err := printer.Stored(ctx, earlier)
	if err != nil {
		return err
	}
	after, err := printer.Stored(ctx, current)
	if err != nil {
		return err
	}
	if !printer.Print(path, before, after) {
		env.Note("version %s does not differ from the current one", cli.ShortVersion(earlier.GetVersion()))
	}
	return nil
}

// notAVersion returns the error for a second argument that names another path or a file.
func notAVersion(path, other string) error {
	wrong := cli.Usagef("diff compares two versions of one path, not a path with another path or a file")
	if strings.HasPrefix(other, "/") {
		return wrong.WithHint("to compare these two: syncagent get %s | diff -u - <(syncagent get %s)", shell.Quote(path), shell.Quote(other))
	}
	return wrong.WithHint("to compare these two: syncagent get %s | diff -u - %s", shell.Quote(path), shell.Quote(strings.TrimPrefix(other, "@")))
}

// previous returns the version before the current one. If the path has no value, current is nil.
func previous(path string, history []*apiv1.Entry, current *apiv1.Entry) (*apiv1.Entry, error) {
	at := slices.IndexFunc(history, func(e *apiv1.Entry) bool {
		if current == nil {
			return e.GetDeleted()
		}
		return e.GetVersion() == current.GetVersion()
	})
	expired := at >= 0 && current == nil && history[at].GetExpires() != nil // the last value went with it
	if at < 0 || at+1 == len(history) || expired {
		return nil, noEarlier(path)
	}
	return history[at+1], nil
}

// named returns the version that an argument names.
func named(ctx context.Context, env *cli.Env, path string, history []*apiv1.Entry, text string) (*apiv1.Entry, error) {
	version, err := knownVersion(ctx, env, path, text)
	if err != nil {
		return nil, err
	}
	for _, e := range history {
		if strings.HasPrefix(e.GetVersion(), version) { // put prints a version without its index
			return e, nil
		}
	}
	return &apiv1.Entry{Path: path, Version: version}, nil // it may be older than the list
}

func noEarlier(path string) error {
	return api.Errorf(api.CodeNotFound, "this agent has no earlier value of %s to compare with", path).
		WithHint("`syncagent history %s` lists the versions", shell.Quote(path))
}
