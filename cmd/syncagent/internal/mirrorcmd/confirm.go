package mirrorcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

type confirmOptions struct{ allHosts bool }

// Confirm returns the command `syncagent mirror confirm`.
func Confirm(env *cli.Env) *cobra.Command {
	var o confirmOptions
	cmd := &cobra.Command{
		Use:   "confirm NAME",
		Short: "Let a mirror make the changes that it is holding",
		Long: `Let a mirror on this host make the changes that it holds. NAME is its name in the configuration,
else its prefix. For a mirror service it is the name given to --service, or the directory.

A mirror holds removals, and reports that in status, if

  - more than max_delete of its files would be removed at once
  - all files of a directory that it publishes are missing, or a mount below it came or went
  - the policy no longer lets this host read the files
  - paths were deleted, and data_dir was lost since

Thousands of deletes take several writes, so a mirror can remove up to max_delete of its files
before it holds the rest. Large removals within ten seconds of each other count as one.

With waves, a mirror also holds each change until the hosts before it have been free of errors
for a while, and longer if one of them stopped the change. Confirm applies it now.

A change also waits while the disk has no room for one of the mirror's large files. Confirm lets
it go on without that file, on this host only. Check and waves still apply.

A local edit stays if the check fails with the stored version and passes with the edit.
Confirm undoes the edit, on this host only.

A template keeps renewed values in its lists after their expiry while this host is cut off.
Confirm drops them, on this host only.

With --all-hosts, the mirrors on all other hosts do the same; hosts that are off do it later.
This host needs the right to write the paths. Paths that are deleted again later need another
confirmation.

If you have ended a "syncagent mirror" or "syncagent render --follow" on this host for good,
confirm clears its alarm, and nothing waits for it any longer.`,
		RunE: cli.RunWith(env, runConfirm, &o),
	}
	cmd.Flags().BoolVar(&o.allHosts, "all-hosts", false, "confirm the removal of these paths on all hosts")
	return cmd
}

func runConfirm(ctx context.Context, env *cli.Env, args []string, o confirmOptions) error {
	r, err := cli.Ask(ctx, env, env.Agent().Agent.ConfirmMirror, &apiv1.ConfirmMirrorRequest{Name: args[0], AllHosts: o.allHosts})
	if err != nil {
		return err
	}
	env.Show(cli.MessageJSON(r), func() {
		what := fmt.Sprintf("removing %d files", r.GetRemovals())
		switch {
		case r.GetChanges() > 0:
			what = fmt.Sprintf("taking the change of %d files now", r.GetChanges())
		case r.GetReleased() > 0:
			what = fmt.Sprintf("dropping %d expired values", r.GetReleased())
		case r.GetRemovals() == 0 && !o.allHosts:
			what = args[0] + " does not run, and is not expected any more"
		}
		if o.allHosts {
			what += fmt.Sprintf(" here; confirmed for all hosts: %d paths", r.GetAllHosts())
		}
		env.Note("%s", what)
	})
	return nil
}
