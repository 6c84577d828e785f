//go:build linux && !client

package hostcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
)

// Reload returns the command `syncagent reload`.
func Reload(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "reload",
		SuggestFor: []string{"restart"},
		Short:      "Reload the agent's configuration",
		Long: `Make the running agent read its configuration again, and the files that it refers to. If it has an
error, nothing changes. These settings take effect; the output names others that need a restart:

  ` + strings.Join(cli.Wrap(strings.Join(config.Reloadable(), ", "), 90), "\n"),
		Example: `  syncagent reload`,
		RunE:    cli.Run(env, runReload),
	}
}

func runReload(ctx context.Context, env *cli.Env, _ []string) error {
	if env.Server.Address == "" {
		shareConfig(env)
	}
	r, err := cli.Ask(ctx, env, env.Agent().Agent.Reload, &apiv1.ReloadRequest{})
	if err != nil {
		return err
	}
	env.Show(cli.MessageJSON(r), func() {
		for _, key := range r.GetApplied() {
			fmt.Fprintf(env.Stdout, "%s: in force\n", key)
		}
		for _, key := range r.GetWaiting() {
			fmt.Fprintf(env.Stdout, "%s: waits for a restart\n", key)
		}
		for _, name := range r.GetRemoved() {
			fmt.Fprintf(env.Stdout, "%s: removed\n", name)
		}
		for _, w := range r.GetWarnings() {
			env.Note("%s", w)
		}
		if len(r.GetApplied())+len(r.GetWaiting())+len(r.GetRemoved()) == 0 {
			env.Note("nothing has changed")
		}
	})
	return nil
}
