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
	"syncagent/crdtstore/record"
)

type idNewOptions struct{ out string }

// IDNew returns the command `syncagent id new`.
func IDNew(env *cli.Env) *cobra.Command {
	var o idNewOptions
	cmd := &cobra.Command{
		Use:   "new [NAME]",
		Short: "Create an identity key for a client",
		Long: `Create an identity key for a client that signs its own writes. Use it with --key of put, rm,
batch and import.

With NAME, the last line on stdout is the argument for ` + "`syncagent acl admit`" + `. Add --group ''
there to give the key only the permissions that the policy grants to its name.`,
		RunE: cli.RunWith(env, runIDNew, &o),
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
			fmt.Fprintln(env.Stdout, id)
		}
	})
	return nil
}
