package hostcmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// DefaultTokenLife is how long a join token is valid without --expires.
const DefaultTokenLife = 30 * 24 * time.Hour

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
	AddPeerFlag(cmd, &o.peers)
	AddAdminKeyFlag(cmd, &o.adminKey)
	return cmd
}

func runToken(ctx context.Context, env *cli.Env, _ []string, o tokenOptions) error {
	life, err := cli.ParseLifetime("--expires", o.expires, time.Now())
	if err != nil {
		return err
	}
	peers, err := CheckPeers(o.peers)
	if err != nil {
		return err
	}
	n, err := FindNetwork(ctx, env)
	if err != nil {
		return err
	}
	return printToken(ctx, env, n, o.adminKey, life, peers...)
}

// printToken prints a new token for a network.
func printToken(ctx context.Context, env *cli.Env, n *Network, adminKey string, life time.Duration, peers ...string) error {
	admin, err := n.tokenSigner(adminKey)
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

// warnUnreachable warns if a token has no address at which other hosts can reach this one. That happens on a host without a network,
// as in the build of an image. cfg may be nil.
func warnUnreachable(env *cli.Env, cfg LocalConfig, bootstrap []string) {
	if anyRemote(bootstrap) || cfg != nil && cfg.onlyLoopback() {
		return
	}
	env.Warn("the token has no address at which other hosts reach this one")
	env.Hint("print another one with `syncagent token` when this host has its address, or name it on the others: syncagent join TOKEN --peer HOST:PORT")
}

// WarnUnproven warns of the pins of a token that rest only on the word of an agent or a backup. Keys that were pinned by hand do.
func WarnUnproven(env *cli.Env, pins []record.PublicKey, proven acl.Admins, signer record.PublicKey) {
	unproven := slices.DeleteFunc(slices.Clone(pins), func(k record.PublicKey) bool { return k == signer || proven.Has(k) })
	if len(unproven) > 0 {
		env.Warn("the token names admin keys to which no handover leads: %s; use it only if they are yours", acl.JoinKeys(unproven, ", "))
	}
}

// SignedToken is a join token with its signed text.
type SignedToken struct {
	*acl.Token
	Text string
}

// NewToken signs a join token, and warns if it may be of no use.
func (a *Admin) NewToken(ctx context.Context, env *cli.Env, life time.Duration, peers ...string) (SignedToken, error) {
	g, err := a.Genesis()
	if err != nil {
		return SignedToken{}, err
	}
	t, err := a.signToken(g, tokenAddresses(ctx, env, a.Config, peers), life)
	if err != nil {
		return t, err
	}
	warnUnreachable(env, a.Config, t.Bootstrap)
	WarnUnproven(env, t.Admins, a.proven(), record.KeyOf(a.Key))
	return t, nil
}

// signToken signs a join token with the present admins and the policy in force.
func (a *Admin) signToken(g record.Genesis, addresses []string, life time.Duration) (SignedToken, error) {
	t := &acl.Token{Network: a.ID, Genesis: g, Admins: a.Admins.Keys(), Bootstrap: addresses, Expires: time.Now().Add(life)}
	if a.Admins.Signed(a.policy) {
		t.PolicySerial, t.PolicyHash = a.policy.Serial, a.policy.Hash
	}
	text, err := t.SignByAnyAdmin(a.Key)
	return SignedToken{t, text}, err
}

func showToken(env *cli.Env, t SignedToken) {
	env.Show(map[string]any{
		"token": t.Text, "network": t.Network.String(), "expires": t.Expires.UTC().Format(time.RFC3339), "bootstrap": t.Bootstrap,
	}, func() { fmt.Fprintln(env.Stdout, t.Text) })
}
