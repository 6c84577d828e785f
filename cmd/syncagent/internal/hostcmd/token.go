package hostcmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
)

type tokenOptions struct {
	adminKey string
	expires  string
	peers    []string
}

// Token returns the command `syncagent token`.
func Token(env *cli.Env) *cobra.Command {
	var o tokenOptions
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Print a token with which other hosts can join",
		Long: `Print a token with which any number of hosts can join until it expires. It is not secret: a host
that has joined has no permissions until you admit it.`,
		Example: `  syncagent token --expires 7d`,
		RunE:    cli.RunWith(env, runToken, &o),
	}
	cmd.Flags().StringVar(&o.expires, "expires", "30d", "the token is valid for `D`, or until that time")
	signing.AddPeerFlag(cmd, &o.peers)
	signing.AddAdminKeyFlag(cmd, &o.adminKey)
	return cmd
}

func runToken(ctx context.Context, env *cli.Env, _ []string, o tokenOptions) error {
	life, err := cli.ParseLifetime("--expires", o.expires, time.Now())
	if err != nil {
		return err
	}
	peers, err := signing.CheckPeers(o.peers)
	if err != nil {
		return err
	}
	n, err := signing.FindNetwork(ctx, env)
	if err != nil {
		return err
	}
	return printToken(ctx, env, n, o.adminKey, life, peers...)
}

// printToken prints a new token for a network.
func printToken(ctx context.Context, env *cli.Env, n *signing.Network, adminKey string, life time.Duration, peers ...string) error {
	admin, err := n.TokenSigner(adminKey)
	if err != nil {
		return err
	}
	token, err := admin.NewToken(ctx, env, life, peers...)
	if err != nil {
		return err
	}
	showToken(env, token)
	return nil
}

func showToken(env *cli.Env, t signing.SignedToken) {
	env.Show(map[string]any{
		"token": t.Text, "network": t.Network.String(), "expires": t.Expires.UTC().Format(time.RFC3339), "bootstrap": t.Bootstrap,
	}, func() { fmt.Fprintln(env.Stdout, t.Text) })
}
