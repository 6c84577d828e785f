//go:build linux && !client

package hostcmd

import (
	"context"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/certs"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
)

// CertClient returns the command `syncagent cert client`.
func CertClient(env *cli.Env) *cobra.Command {
	var o certOptions
	cmd := &cobra.Command{
		Use:   "client NAME | --key FILE",
		Short: "Create a client certificate for a name or an identity key",
		Long: `Create a client certificate: NAME.crt and NAME.key. In the policy, the client is cn:NAME; it
can only be given read rights. NAME may also be a SPIFFE ID, spiffe://DOMAIN/PATH; the files
are then named after its last segment.

With --key, create a certificate that the identity key in FILE signs itself: the client then
has the rights of that identity. Only the .crt file is written.`,
		Args: cli.Args(1),
		RunE: cli.RunWith(env, runCertClient, &o),
	}
	o.add(cmd, "365d")
	o.addAuthority(cmd)
	cmd.Flags().StringVar(&o.key, "key", "", "create it for the identity key in `FILE`")
	return cmd
}

func runCertClient(_ context.Context, env *cli.Env, args []string, o certOptions) error {
	life, err := o.life()
	if err != nil {
		return err
	}
	if (o.key == "") == (len(args) == 0) {
		return cli.Usagef("want either NAME or --key FILE")
	}
	if o.key != "" {
		env.Ignored("an identity key signs its certificate itself", "ca", "ca-key")
		name := filepath.Base(o.key)
		if o.key == keys.Stdin || !userfile.IsRegular(o.key) { // a pipe has no name of use
			name = "client"
		}
		files := certs.Files{Cert: filepath.Join(o.dir, withExtension(name, ".crt")), Key: o.key}
		if err := certs.WriteIdentity(files.Cert, o.key, life); err != nil {
			return err
		}
		env.Show(map[string]string{"cert": files.Cert, "key": files.Key}, func() { env.Note("wrote %s", files.Cert) })
		return nil
	}
	authority, err := o.authority()
	if err != nil {
		return err
	}
	name := args[0][strings.LastIndexByte(args[0], '/')+1:]
	if name == "" || strings.HasPrefix(name, ".") || name == "ca" || name == "server" {
		return cli.Usagef("client %q: the name cannot be used for its files", args[0])
	}
	return showWritten(env, o.files(name), authority.Client(o.files(name), args[0], life))
}
