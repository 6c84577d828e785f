//go:build linux && !client

package hostcmd

import (
	"bytes"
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
		Long: `Create a client certificate: NAME.crt and NAME.key. The policy and local_rules call the client
cn:NAME. With --key, create a self-signed certificate for an identity key, with its permissions.`,
		Example: `  # A certificate that expires after 30 days
  syncagent cert client ci --expires 30d

  # For an identity key, which needs no authority
  syncagent cert client --key deploy.key`,
		Args: cli.Args(1),
		RunE: cli.RunWith(env, runCertClient, &o),
	}
	o.add(cmd, "365d")
	o.addAuthority(cmd)
	cmd.Flags().StringVar(&o.key, "key", "", "create it for the identity key in `FILE`")
	cmd.Flags().BoolVar(&o.renew, "renew", false, "replace the certificate in --dir with a new one")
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
		create := func(f certs.Files) error { return certs.WriteIdentity(f.Cert, o.key, life) }
		if err := o.write(certs.Files{Cert: files.Cert}, create); err != nil {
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
	files := o.files(name)
	if o.renew {
		if err := checkRenewable(files, args[0]); err != nil {
			return err
		}
	}
	err = o.write(files, func(f certs.Files) error { return authority.Client(f, args[0], life) })
	return showWritten(env, files, err)
}

// write has create make the files, which replace the old ones with --renew.
func (o *certOptions) write(files certs.Files, create func(certs.Files) error) error {
	if o.renew {
		return replaceFiles(files, create)
	}
	return create(files)
}

// checkRenewable fails unless the files are those of a client with this name. NAME.key may be an identity key, which nothing could bring back.
func checkRenewable(files certs.Files, name string) error {
	pair, err := keys.Pair(files.Cert, files.Key)
	if err != nil {
		return nothingToRenew(err)
	}
	hasID := len(pair.Leaf.URIs) == 1 && pair.Leaf.URIs[0].String() == name
	selfSigned := bytes.Equal(pair.Leaf.RawIssuer, pair.Leaf.RawSubject)
	if selfSigned || !hasID && pair.Leaf.Subject.CommonName != name {
		return cli.Usagef("%s was not issued to the client %q", files.Cert, name).WithHint("give the name that it was made for, or --key FILE for an identity key")
	}
	return nil
}
