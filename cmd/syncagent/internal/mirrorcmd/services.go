package mirrorcmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
)

// Services returns the command `syncagent services`.
func Services(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "services",
		SuggestFor: []string{"service", "units"},
		Short:      "List mirror and template services, or set them for groups",
		Long: `List the mirror services and template services of this host. Each is a systemd unit that runs as
root. "syncagent services apply" creates them on all hosts of a group, and --service on one host.`,
		Example:     `  syncagent services`,
		Annotations: cli.Manual("services.md#a-service-on-one-host"),
		RunE:        cli.Run(env, runServices),
	}
}

func runServices(ctx context.Context, env *cli.Env, _ []string) error {
	all, err := unit.ReadAll()
	if err != nil {
		return err
	}
	if len(all) == 0 {
		if env.IsRemote() || env.Stdout.IsTerminal() {
			env.Note("this machine has no services; `syncagent services show` prints those of all groups, and `syncagent hosts` which hosts run them")
		}
		return nil
	}
	show := []string{"show", "--property=ActiveState", "--value"}
	for _, s := range all {
		show = append(show, s.Unit())
	}
	out, err := systemd.Ctl(ctx, show...)
	if err != nil {
		return err
	}
	state := map[string]string{}
	for i, word := range strings.Fields(out) {
		state[all[i].Unit()] = word
	}
	cli.ShowTable(env, all, func(s unit.Stored) any {
		return map[string]string{"unit": s.Unit(), "state": state[s.Unit()], "from": s.From, "to": s.To}
	}, []string{"UNIT", "STATE", "FROM", "TO"}, func(s unit.Stored) []string { return []string{s.Unit(), state[s.Unit()], s.From, s.To} })
	return nil
}
