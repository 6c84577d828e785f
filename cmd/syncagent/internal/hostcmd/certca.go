//go:build linux && !client

package hostcmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/agent/certs"
	"syncagent/cmd/syncagent/internal/cli"
)

// CertCA returns the command `syncagent cert ca`.
func CertCA(env *cli.Env) *cobra.Command {
	var o certOptions
	cmd := &cobra.Command{
		Use:         "ca",
		Short:       "Create a certificate authority: ca.crt and ca.key",
		Example:     `  syncagent cert ca --dir certs --name example`,
		Annotations: cli.Manual("api.md#over-tls"),
		RunE:        cli.RunWith(env, runCertCA, &o),
	}
	o.add(cmd, "3650d")
	cmd.Flags().StringVar(&o.name, "name", authorityName, "`NAME` of the authority")
	return cmd
}

func runCertCA(_ context.Context, env *cli.Env, _ []string, o certOptions) error {
	life, err := o.life()
	if err != nil {
		return err
	}
	return showWritten(env, o.files("ca"), certs.CreateAuthority(o.files("ca"), o.name, life))
}
