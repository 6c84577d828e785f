package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/systemd"
	"syncagent/sync/mirror"
)

// ServicesRemove returns the command `syncagent services remove`.
func ServicesRemove(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "remove NAME",
		Aliases: []string{"rm"},
		Short:   "End a service, and keep its files",
		Long: `Stop a service and remove it with its settings. The files that it wrote stay as they are.
Old generations of --swap directory are removed, because they may hold deleted secrets.

NAME is the name given to --service, or the unit.`,
		RunE: cli.Run(env, runServicesRemove),
	}
}

func runServicesRemove(ctx context.Context, env *cli.Env, args []string) error {
	name := args[0]
	all, err := readServices()
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(s service) bool { return name != s.name && strings.TrimSuffix(name, ".service") != s.unit() })
	switch len(all) {
	case 0:
		return api.Errorf(api.CodeNotFound, "there is no service %s", name).WithHint("`syncagent services` lists them")
	case 2:
		return cli.Usagef("there are two services %s: name %s or %s", name, all[0].unit(), all[1].unit())
	}
	s := all[0]
	if _, err := systemd.Ctl(ctx, "--quiet", "disable", "--now", s.unit()); err != nil {
		return err
	}
	_, _ = systemd.Ctl(ctx, "reset-failed", s.unit()) // if it has failed: it is no fault of this host any more
	if err := s.dropGenerations(); err != nil {       // first: while the settings are there, the command can be repeated
		return api.Errorf("file", "%s is stopped, but old copies of its files remain: %w", s.unit(), err).
			WithHint("fix that, and run this command again")
	}
	if err := os.Remove(s.file()); err != nil {
		return fmt.Errorf("remove the settings of %s: %w", s.unit(), err)
	}
	env.Note("%s is removed; %s stays as it is", s.unit(), s.to)
	for _, dir := range s.reported() { // else the agent would miss it
		gone := &apiv1.ReportMirrorRequest{Id: s.unit(), Ended: true, Mirror: &apiv1.Mirror{Prefix: "/", Dir: dir}}
		if _, err := cli.Ask(ctx, env, env.Agent().Mirrors.ReportMirror, gone); err != nil {
			return err
		}
	}
	return nil
}

// dropGenerations removes the old generations of a stopped service. Its state directory is that of --state-dir, or the default below
// the XDG_STATE_HOME of its unit.
func (s *service) dropGenerations() error {
	text, err := os.ReadFile(s.file())
	if err != nil || s.kind != "mirror" {
		return err
	}
	state := cmp.Or(variableIn(text, "SYNCAGENT_MIRROR_STATE_DIR"), journalsBelow(filepath.Join(serviceState, s.name)))
	for _, dir := range s.reported() {
		err = errors.Join(err, mirror.DropGenerations(state, dir))
	}
	return err
}
