package hostcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/record"
)

type idNewOptions struct{ out string }

// IDNew returns the command `syncagent id new`.
func IDNew(env *cli.Env) *cobra.Command {
	var o idNewOptions
	cmd := &cobra.Command{
		Use:   "new [NAME]",
		Short: "Create an identity key for a client",
		Long: `Create a key for a person or job that signs its own writes with --key, or a new admin key. With NAME,
the last line on standard output is the argument for "syncagent acl admit".`,
		Example: `  # Write ci.key, and admit it with only the permissions that the policy grants to its name
  syncagent acl admit "$(syncagent id new ci)" --group ''`,
		Annotations: cli.Manual("policy.md#give-a-user-or-a-ci-job-its-own-key"),
		RunE:        cli.RunWith(env, runIDNew, &o),
	}
	cmd.Flags().StringVar(&o.out, "out", "", "write the private key to `FILE` (default: NAME.key, else client.key)")
	return cmd
}

func runIDNew(_ context.Context, env *cli.Env, args []string, o idNewOptions) error {
	name := strings.Join(args, "")
	if name != "" && acl.CheckAlias(name) != nil {
		return cli.Usagef("%v", acl.CheckAlias(name))
	}
	out := cmp.Or(o.out, cmp.Or(name, "client")+".key")
	key, err := keys.Create(out)
	if errors.Is(err, fs.ErrExist) {
		return api.Errorf("exists", "%s exists, and keys are never overwritten", out).WithHint("choose another file with --out")
	}
	if err != nil {
		return err
	}
	id := acl.Identity{Alias: name, Key: record.KeyOf(key)}
	env.Note("wrote %s; keep it secret", out)
	env.Show(map[string]string{"name": name, "peer_id": id.Key.String(), "file": out}, func() {
		if name == "" {
			fmt.Fprintln(env.Stdout, id.Key)
		} else {
			fmt.Fprintln(env.Stdout, id, signing.IDNewMark)
		}
	})
	return nil
}
