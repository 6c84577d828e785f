//go:build linux && !client

package hostcmd

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/certs"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
)

const (
	authorityName = "syncagent"
	authorityLife = 3650 * 24 * time.Hour // as the default of cert ca
)

type certOptions struct {
	dir, expires string
	ca, caKey    string
	name, key    string // of an authority; of an identity
	renew        bool
}

// Cert returns the command `syncagent cert`.
func Cert(*cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "cert",
		SuggestFor: []string{"tls"},
		Short:      "Create certificates for the API over TLS",
		Long: `Create certificates for the API over mutual TLS, if you have no certificate authority (CA).

Clients need ca.crt; do not keep ca.key on the hosts. Keys get mode 0600. Existing files are only
overwritten with --renew.`,
		Example: `  # An authority, a certificate for this host, and one for a client
  syncagent cert server
  syncagent cert client grafana`,
		Annotations: cli.Manual("api.md#over-tls"),
	}
}

func (o *certOptions) add(cmd *cobra.Command, expires string) {
	cmd.Flags().StringVar(&o.dir, "dir", ".", "write the files to `DIR`")
	cmd.Flags().StringVar(&o.expires, "expires", expires, "the certificate is valid for `D`, or until that time")
}

func (o *certOptions) addAuthority(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.ca, "ca", "", "certificate `FILE` of the authority (default: ca.crt in --dir)")
	cmd.Flags().StringVar(&o.caKey, "ca-key", "", "key `FILE` of the authority (default: that of --ca, with the extension .key)")
}

func (o *certOptions) files(name string) certs.Files {
	return certs.Files{Cert: filepath.Join(o.dir, name+".crt"), Key: filepath.Join(o.dir, name+".key")}
}

func (o *certOptions) life() (time.Duration, error) {
	return cli.ParseLifetime("--expires", o.expires, time.Now())
}

func (o *certOptions) authority() (*certs.Authority, error) {
	files := o.files("ca")
	if o.ca != "" {
		files = certs.Files{Cert: o.ca, Key: withExtension(o.ca, ".key")}
	}
	if o.caKey != "" {
		files.Key = o.caKey
	}
	return certs.LoadAuthority(files)
}

func withExtension(file, extension string) string {
	return strings.TrimSuffix(file, filepath.Ext(file)) + extension
}

// replaceFiles has create make new files, and puts them in place of the old ones. Without old.Key it replaces only the certificate.
func replaceFiles(old certs.Files, create func(next certs.Files) error) error {
	if _, err := os.Stat(old.Cert); err != nil {
		return nothingToRenew(err)
	}
	dir := filepath.Dir(old.Cert)
	temp, err := os.MkdirTemp(dir, ".syncagent-new-*")
	if err != nil {
		return cli.CreateFailure("directory", dir, err)
	}
	defer os.RemoveAll(temp) //nolint:errcheck // it has nothing that anybody needs
	next := (&certOptions{dir: temp}).files("next")
	if err := create(next); err != nil {
		return err
	}
	for from, to := range map[string]string{next.Key: old.Key, next.Cert: old.Cert} {
		if to == "" {
			continue
		}
		text, err := os.ReadFile(from)
		if err == nil {
			err = userfile.Write(to, text, userfile.KeepMode)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func nothingToRenew(why error) error {
	return api.Errorf("file", "no certificate to renew: %w", why).WithHint("--dir names its directory; without --renew a new one is made")
}

// showWritten prints the names of the files that a command has written, unless it failed.
func showWritten(env *cli.Env, files certs.Files, err error) error {
	if err == nil {
		env.Show(map[string]string{"cert": files.Cert, "key": files.Key}, func() { env.Note("wrote %s and %s", files.Cert, files.Key) })
	}
	return err
}
