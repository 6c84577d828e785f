package mirrorcmd

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/selfpath"
	"syncagent/internal/sys/safepath"
)

// ServicesRemove returns the command `syncagent services remove`.
func ServicesRemove(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "remove NAME",
		Aliases: []string{"rm"},
		Short:   "Remove a service, and keep its files",
		Long: `Stop a mirror service or template service, and remove it with its settings. NAME is the name given
to --service, or the unit. Its files stay, except the old generations of --swap directory, and the
unedited files with a TTL of a mirror in mode pull.`,
		Example:     `  syncagent services remove web`,
		Annotations: cli.Manual("services.md#uninstall-a-service"),
		RunE:        cli.Run(env, runServicesRemove),
	}
}

func runServicesRemove(ctx context.Context, env *cli.Env, args []string) error {
	name := args[0]
	all, err := unit.ReadAll()
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(s unit.Stored) bool { return name != s.Name && strings.TrimSuffix(name, ".service") != s.Unit() })
	switch len(all) {
	case 0:
		return api.Errorf(api.CodeNotFound, "there is no service %s", name).WithHint("`syncagent services` lists them")
	case 2:
		return cli.Usagef("there are two services %s: name %s or %s", name, all[0].Unit(), all[1].Unit())
	}
	s := all[0]
	if s.OfGroup {
		return errOfGroup(&s.Service)
	}
	literal := selfpath.In(s.To) && len(safepath.Existing(s.To)) > 0
	if selfpath.In(s.From, s.To) && !literal {
		if self, err := askName(ctx, env.Agent()); err == nil { // without a name it has no files
			s.From = selfpath.Expand(s.From, self)
			s.To = selfpath.Expand(s.To, self)
		}
	}
	existed := len(safepath.Existing(s.To)) > 0
	removed, err := s.Remove(ctx, env.Warn)
	switch {
	case err != nil:
		return err
	case removed > 0:
		env.Note("%s is removed, and so are its files with a TTL in %s: %d; other files stay", s.Unit(), s.To, removed)
	case existed && len(safepath.Existing(s.To)) == 0:
		env.Note("%s is removed, and so is the directory %s, which it had made and never filled", s.Unit(), s.To)
	default:
		env.Note("%s is removed; %s stays as it is", s.Unit(), s.To)
	}
	return unit.ReportEnd(ctx, env.Agent(), s.Unit(), s.Reported()...)
}
