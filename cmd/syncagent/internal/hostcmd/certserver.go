//go:build linux && !client

package hostcmd

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/certs"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/sys/safepath"
)

// CertServer returns the command `syncagent cert server`.
func CertServer(env *cli.Env) *cobra.Command {
	var o certOptions
	cmd := &cobra.Command{
		Use:   "server [HOST...]",
		Short: "Create a server certificate for an agent: server.crt and server.key",
		Long: `Create a server certificate for an agent: server.crt and server.key. It is valid for the given DNS
names and IP addresses, or else for those of this host.`,
		Example: `  # For another host
  syncagent cert server web2 10.0.0.5 --dir certs

  # Renew it; a running agent uses the new files without a restart
  syncagent cert server --renew --dir certs`,
		RunE: cli.RunWith(env, runCertServer, &o),
	}
	o.add(cmd, "365d")
	o.addAuthority(cmd)
	cmd.Flags().BoolVar(&o.renew, "renew", false, "replace the certificate in --dir with a new one")
	return cmd
}

func runCertServer(_ context.Context, env *cli.Env, hosts []string, o certOptions) error {
	life, err := o.life()
	if err != nil {
		return err
	}
	files, create := o.files("server"), (*certs.Authority).Server
	if o.renew {
		create = replaceServer
		hosts, err = namesIn(files, hosts)
	} else {
		if len(hosts) == 0 {
			hosts, err = ownNames()
			if err != nil {
				return err
			}
			env.Note("for clients that connect to %s", strings.Join(hosts, ", "))
		}
		err = firstAuthority(env, o)
	}
	if err != nil {
		return err
	}
	authority, err := o.authority()
	if err != nil {
		return err
	}
	return showWritten(env, files, create(authority, files, hosts, life))
}

// namesIn returns hosts, or without any the names in a certificate that is to be renewed.
func namesIn(old certs.Files, hosts []string) ([]string, error) {
	pair, err := tls.LoadX509KeyPair(old.Cert, old.Key)
	if err != nil {
		return nil, nothingToRenew(err)
	}
	if len(hosts) == 0 {
		hosts = pair.Leaf.DNSNames
		for _, ip := range pair.Leaf.IPAddresses {
			hosts = append(hosts, ip.String())
		}
	}
	return hosts, nil
}

// replaceServer is Server for files that exist.
func replaceServer(authority *certs.Authority, old certs.Files, hosts []string, life time.Duration) error {
	return replaceFiles(old, func(next certs.Files) error { return authority.Server(next, hosts, life) })
}

// firstAuthority creates an authority if none is there or named.
func firstAuthority(env *cli.Env, o certOptions) error {
	files := o.files("ca")
	if o.ca != "" || o.caKey != "" || len(safepath.Existing(files.Cert, files.Key)) > 0 {
		return nil
	}
	if err := certs.CreateAuthority(files, authorityName, authorityLife); err != nil {
		return err
	}
	env.Note("wrote the new authority %s, which clients need, and %s: keep this key safe, and away from the hosts", files.Cert, files.Key)
	return nil
}

// ownNames returns the names and addresses by which others reach this host.
func ownNames() ([]string, error) {
	name, err := os.Hostname()
	if err != nil {
		return nil, cli.Usagef("no name of this host: %v", err).WithHint("name it: syncagent cert server HOST")
	}
	names := namesOfHost(name)
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("read the addresses of this host: %w", err)
	}
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && !n.IP.IsLinkLocalUnicast() {
			names = append(names, n.IP.String())
		}
	}
	return names, nil
}

// namesOfHost returns a host name, the same without its domain, and localhost.
func namesOfHost(name string) []string {
	short, _, _ := strings.Cut(name, ".")
	if short == "" || net.ParseIP(name) != nil {
		short = name
	}
	return slices.Compact([]string{name, short, "localhost"})
}
