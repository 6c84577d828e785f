package hostcmd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clientfile"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/cmd/syncagent/internal/userfile"
)

type configClientOptions struct{ adminKey string }

// ConfigClient returns the command `syncagent config client`.
func ConfigClient(env *cli.Env) *cobra.Command {
	var o configClientOptions
	cmd := &cobra.Command{
		Use:   "client FILE",
		Short: "Write a file that describes a fleet for a client",
		Long: `Ask the agent of --server for its network, and write that to FILE with the servers and the names of the
CA and the keys. Commands that get FILE as --config or SYNCAGENT_CONFIG then act only on this fleet.`,
		Example:     `  syncagent config client staging.yaml --server https://web1:7426 --ca ca.crt --key-file me.key`,
		Annotations: cli.Manual("remote.md#the-client-file"),
		RunE:        cli.RunWith(env, runConfigClient, &o),
	}
	cmd.Flags().StringVar(&o.adminKey, "admin-key", "", "also name the admin key in `FILE`")
	cli.ForAnyFleet(cmd)
	return cmd
}

func runConfigClient(ctx context.Context, env *cli.Env, args []string, o configClientOptions) error {
	name := args[0]
	if _, err := env.ClientFile(); err != nil {
		return err
	}
	if !env.IsRemote() {
		return cli.Usagef("a client file needs --server").WithHint("--server https://HOST:7426 --ca ca.crt --key-file FILE")
	}
	network, err := env.AgentNetwork(ctx)
	if err != nil {
		return err
	}
	if o.adminKey != "" {
		_, err = signing.LoadAdmin(ctx, env, o.adminKey)
	}
	switch {
	case err != nil && env.HasDefaultAdminKey(): // it may be that of another fleet
		env.Warn("the file names no admin key: %v", err)
		o.adminKey = ""
	case err != nil:
		return err
	}
	s := env.Server
	f := &clientfile.File{Network: network, Servers: strings.Split(s.Address, ","), CA: s.CA, Cert: s.Cert, KeyFile: s.Key, AdminKey: o.adminKey}
	for _, n := range f.Names() {
		if !userfile.IsRegular(*n.File) {
			return cli.Usagef("%s: %s is no regular file, so a client file cannot name it", n.Setting, *n.File)
		}
	}
	if err := writeClientFile(name, f); err != nil {
		return err
	}
	env.Show(map[string]string{"file": name, "network": f.Network}, func() { env.Note("wrote %s for network %s", name, f.Network) })
	return nil
}

// writeClientFile replaces only a client file of the same network.
func writeClientFile(name string, f *clientfile.File) error {
	if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		var old []byte
		if userfile.IsRegular(name) {
			old, _ = cli.ReadFile("client file", name, clientfile.MaxBytes) // one that cannot be read stays
		}
		if network, isClient, _ := clientfile.Peek(old); !isClient || network != f.Network {
			return api.Errorf("exists", "%s exists, and is no client file of network %s", name, f.Network).WithHint("choose another name")
		}
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return cli.CreateFailure("client file", name, err)
	}
	text, err := f.Text(name)
	if err != nil {
		return err
	}
	return userfile.Write(name, text, 0o644)
}
