package valuecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

type getOptions struct{ at string }

// Get returns the command `syncagent get`.
func Get(env *cli.Env) *cobra.Command {
	var o getOptions
	cmd := &cobra.Command{
		Use:        "get PATH [VERSION]",
		SuggestFor: []string{"cat", "read", "show"},
		Short:      "Print the value of a path",
		Long: `Print the value of a path exactly as it was written, or an earlier VERSION that "syncagent history"
lists. The exit code is 3 if there is no such value, and 9 if it has not arrived on this host yet.`,
		Example: `  # The current value
  syncagent get /conf/app.ini

  # The value of an hour ago
  syncagent get /conf/app.ini --at 1h

  # With its metadata; the value is in value_base64
  syncagent get /conf/app.ini -o json`,
		Annotations: map[string]string{"formats": "raw"},
		RunE:        cli.RunWith(env, runGet, &o),
	}
	cmd.Flags().StringVar(&o.at, "at", "", "print the value as it was at `TIME`, a time or an age")
	return cmd
}

func runGet(ctx context.Context, env *cli.Env, args []string, o getOptions) error {
	at := args[0]
	if p := strings.TrimRight(at, "/"); p != at && record.CheckPath(p) == nil {
		return cli.Usagef("%s is a prefix, not a path", at).WithHint("`syncagent ls %s` lists the paths below it, `syncagent export %s DIR` copies them", shell.Quote(p), shell.Quote(p))
	}
	if err := record.CheckPath(at); err != nil {
		return err
	}
	if len(args) > 1 || o.at != "" {
		version, err := earlierVersion(ctx, env, args, o.at)
		if err != nil {
			return err
		}
		return download(ctx, env, at, version)
	}
	r, err := cli.Ask(ctx, env, env.Agent().KV.Get, &apiv1.GetRequest{Path: at})
	if api.CodeOf(err) == api.CodeTooLarge {
		return download(ctx, env, at, "")
	}
	if err != nil {
		e := api.ErrorOf(explainMissing(ctx, env, at, err, "syncagent ls"))
		if e.Code == api.CodeNotFound && e.Hint == "" {
			e.Hint = fmt.Sprintf("`syncagent ls %s` lists what is there", shell.Quote(path.Dir(at)))
		}
		return e
	}
	return printValue(env, r.GetEntry(), bytes.NewReader(r.GetEntry().GetValue()))
}

// earlierVersion returns the version that the argument VERSION or the flag --at means.
func earlierVersion(ctx context.Context, env *cli.Env, args []string, at string) (string, error) {
	switch {
	case at == "":
		return knownVersion(ctx, env, args[0], args[1])
	case len(args) > 1:
		return "", cli.Usagef("name a VERSION or --at TIME, not both")
	}
	moment, err := cli.ParseAt(at, time.Now())
	if err != nil {
		return "", err
	}
	then, err := entryAt(ctx, env, args[0], moment)
	if err != nil {
		return "", err
	}
	var why string
	switch {
	case then == nil, then.GetDeleted():
		why = "%s had no value at %s, or it has expired since"
	case then.GetDropped():
		why = "this agent no longer has the value that %s had at %s, if it had one"
	default:
		return then.GetVersion(), nil
	}
	return "", api.Errorf(api.CodeNotFound, why, args[0], cli.FormatAt(moment)).
		WithHint("`syncagent history %s` lists the versions", shell.Quote(args[0]))
}

// entryAt returns what a path held at a time, without the value, or nil. The agent lists only what has changed since then. The
// current entry is read first: if it changes in between, the list has the earlier one.
func entryAt(ctx context.Context, env *cli.Env, at string, moment time.Time) (*apiv1.Entry, error) {
	r, err := cli.Ask(ctx, env, env.Agent().KV.Get, &apiv1.GetRequest{Path: at, WithoutValue: true})
	if code := api.CodeOf(err); err != nil && code != api.CodeNotFound && code != api.CodeNotArrived {
		return nil, err
	}
	then := r.GetEntry()
	listing, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	forgotten := false
	note := func(gaps *apiv1.Gaps) error {
		forgotten = gaps.GetHistoryGone()
		return nil
	}
	request := &apiv1.ListRequest{Prefix: at, ChangedSince: changedSince(moment), Check: apiv1.Check_CHECK_ARRIVED}
	_, err = env.Agent().CheckedEntries(listing, request, note, func(e *apiv1.Entry) error {
		if e.GetPath() == at { // it sorts before the paths below it
			then = e
		}
		return errFirst
	})
	if err != nil && !errors.Is(err, errFirst) {
		return nil, err
	}
	if then == nil && forgotten {
		then = &apiv1.Entry{Path: at, Dropped: true}
	}
	return then, checkArrived(ctx, env, at, moment)
}

// changedSince returns a time for ListRequest.changed_since, where 0 would list the present.
func changedSince(moment time.Time) int64 { return max(moment.UnixMilli(), 1) }

// checkArrived returns an error if the version that a path had at a time is still on its way.
func checkArrived(ctx context.Context, env *cli.Env, at string, moment time.Time) error {
	r, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: at, Limit: 1000})
	if err != nil && api.CodeOf(err) != api.CodeNotFound {
		return err
	}
	for _, e := range r.GetEntries() { // the newest first
		hlc, err := record.ParseHLC(e.GetHlc())
		if err != nil || hlc.Milli() > moment.UnixMilli() {
			continue
		}
		if !e.GetAwaited() {
			break
		}
		return api.Errorf(api.CodeNotArrived, "the value that %s had at %s has not arrived on this host", at, cli.FormatAt(moment)).
			WithHint("%s", api.CodeNotArrived.Hint())
	}
	return nil
}

// download prints a version of any size while it is received. The empty version is the current one.
func download(ctx context.Context, env *cli.Env, at, version string) error {
	return env.Download(ctx, at, version, func(e *apiv1.Entry, content io.Reader) error { return printValue(env, e, content) })
}

func printValue(env *cli.Env, e *apiv1.Entry, content io.Reader) (err error) {
	if !env.JSON() {
		_, err = io.Copy(env.Stdout, content)
		return err
	}
	e.Value, err = io.ReadAll(content) // never nil: an empty value is a value too
	if err != nil {
		return err
	}
	e.Large = false // the value is complete
	cli.PrintJSON(env.Stdout, api.NewEntryJSON(e))
	return nil
}
