package valuecmd

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

type watchOptions struct {
	since  string
	values bool
}

// Watch returns the command `syncagent watch`.
func Watch(env *cli.Env) *cobra.Command {
	var o watchOptions
	cmd := &cobra.Command{
		Use:        "watch PREFIX...",
		SuggestFor: []string{"tail", "follow", "events", "monitor"},
		Short:      "Print changes as they happen",
		Long: `Print the current values at and below the prefixes, then "synced", then every change as it arrives
on this host, until interrupted.`,
		Example: `  # Follow two prefixes
  syncagent watch /conf /certs

  # For a program: JSON lines with the values, and a cursor for --since
  syncagent watch /conf --values -o json`,
		RunE: cli.RunWith(env, runWatch, &o),
	}
	cmd.Flags().StringVar(&o.since, "since", "", "resume after the line with this `CURSOR`")
	cmd.Flags().BoolVar(&o.values, "values", false, "with -o json, include the values")
	return cmd
}

func runWatch(ctx context.Context, env *cli.Env, prefixes []string, o watchOptions) error {
	if !env.JSON() {
		env.Ignored("watch prints values only with -o json", "values")
	}
	r := &apiv1.WatchRequest{Since: o.since, Values: o.values}
	for _, p := range prefixes {
		prefix, err := env.CleanPrefix(p)
		if err != nil {
			return err
		}
		r.Prefixes = append(r.Prefixes, prefix)
	}
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	piped := newPipedLines(env.Stdout)
	defer piped.flush()
	show := func(e *apiv1.Event) error {
		switch {
		case env.JSON():
			cli.PrintJSON(env.Stdout, api.NewEventJSON(e))
		case env.Stdout.IsTerminal(): // another version may follow within the second
			fmt.Fprintln(env.Stdout, eventTime(e, cli.ExactTimeOf), eventText(e))
		default:
			return piped.add(e)
		}
		return env.Stdout.Err()
	}
	if env.Agent().Agents() > 1 {
		return env.Agent().Follow(ctx, r, show)
	}
	keptAlive := func(ctx context.Context, r *connect.Request[apiv1.WatchRequest]) (*connect.ServerStreamForClient[apiv1.WatchResponse], error) {
		r.Header().Set(api.KeepAliveHeader, "true")
		return env.Agent().KV.Watch(ctx, r)
	}
	err := cli.Receive(ctx, env, keptAlive, r, func(w *apiv1.WatchResponse) error {
		for _, e := range w.GetEvents() {
			if err := show(e); err != nil {
				return err
			}
		}
		return nil
	})
	piped.flush() // from here on nothing else writes
	if e := api.ErrorOf(err); ctx.Err() == nil && env.Stdout.Err() == nil && (e == nil || e.Code == api.CodeUnreachable) {
		// An agent closes the connections of callers that have lost their rights. The next call says so.
		_, again := cli.Ask(ctx, env, env.Agent().Agent.ID, &apiv1.IDRequest{})
		if api.CodeOf(again) == api.CodeDenied {
			return again
		}
	}
	if err != nil {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return api.Errorf("unreachable", "the agent ended the watch").
		WithHint("run it again with --since and the last cursor, so that no change is missed")
}

// eventTime returns the time of an event's write in some format, or the present time if it has none.
func eventTime(e *apiv1.Event, format func(hlc string) string) string {
	if hlc := e.GetEntry().GetHlc(); hlc != "" {
		return format(hlc)
	}
	return time.Now().UTC().Format(time.RFC3339)
}

// eventText returns the line of an event without its time.
func eventText(e *apiv1.Event) string {
	name, entry := api.EventName(e.GetType()), e.GetEntry()
	switch e.GetType() {
	case apiv1.EventType_EVENT_TYPE_PUT:
		return fmt.Sprintf("%-6s %s  %d bytes  %s", name, entry.GetPath(), entry.GetSize(), api.AuthorOf(entry))
	case apiv1.EventType_EVENT_TYPE_DELETE:
		return fmt.Sprintf("%-6s %s  %s", name, entry.GetPath(), api.AuthorOf(entry))
	default:
		return name
	}
}
