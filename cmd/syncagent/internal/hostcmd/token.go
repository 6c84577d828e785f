package hostcmd

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/crdtstore/record"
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
		Long: `Print a token with which other hosts can join. It can be used any number of times until it
expires, and is not secret: it contains the network ID, the public keys of the admins, and
the addresses of several members. A host that joined has no rights until it is admitted.

The token must be signed with an admin key with which the network was created. The default is
admin.key beside the configuration.`,
		RunE: cli.RunWith(env, runToken, &o),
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
	cfg, err := env.LoadNetworkConfig()
	if err != nil {
		return err
	}
	return printToken(ctx, env, cfg, o.adminKey, life, peers...)
}

// PolicyKey reads the key that signs policies for the network.
func PolicyKey(cfg config.Config, adminKey string) (ed25519.PrivateKey, error) {
	key, file, err := readAdminKey(cfg, adminKey)
	if err != nil {
		return nil, err
	}
	if me := record.KeyOf(key).String(); !slices.Contains(cfg.Admins, me) {
		return nil, cli.Usagef("admin key %s: %s is no admin of this network", file, me).
			WithHint("the admins are listed under admins in %s", cfg.File)
	}
	return key, nil
}

// readAdminKey reads the file of --admin-key, or else the key beside the configuration.
func readAdminKey(cfg config.Config, adminKey string) (key ed25519.PrivateKey, file string, err error) {
	file = cmp.Or(adminKey, cfg.AdminKeyFile())
	key, err = keys.Load(file)
	if errors.Is(err, fs.ErrNotExist) {
		err = api.Errorf(api.CodeNoKeyFile, "no admin key %s", file).
			WithHint("run this on the host that has the key, or choose a file with --admin-key")
	}
	return key, file, err
}

// TokenKey reads the key that signs tokens for the network, and the network's genesis.
func TokenKey(cfg config.Config, adminKey string) (key ed25519.PrivateKey, g record.Genesis, err error) {
	key, file, err := readAdminKey(cfg, adminKey)
	if err != nil {
		return nil, g, err
	}
	known, err := LoadToken(cfg)
	if err != nil {
		return nil, g, err
	}
	if me := record.KeyOf(key); !slices.Contains(known.Genesis.Admins, me) {
		return nil, g, cli.Usagef("admin key %s: the network was not created with %s", file, me).
			WithHint("tokens must be signed with one of the first admin keys: %s", known.Genesis.Admins)
	}
	return key, known.Genesis, nil
}

// printToken prints a new token for this host's network.
func printToken(ctx context.Context, env *cli.Env, cfg config.Config, adminKey string, life time.Duration, peers ...string) error {
	key, genesis, err := TokenKey(cfg, adminKey)
	if err != nil {
		return err
	}
	token, err := NewToken(ctx, env, cfg, genesis, key, life, peers...)
	if err != nil {
		return err
	}
	WarnUnreachable(env, cfg, token.Bootstrap)
	showToken(env, token)
	return nil
}

// WarnUnreachable warns if a token has no address at which other hosts can reach this one. That happens on a host without a network,
// as in the build of an image.
func WarnUnreachable(env *cli.Env, cfg config.Config, bootstrap []string) {
	if anyRemote(bootstrap) || len(cfg.Announce) == 0 && !anyRemote(cfg.Listen) {
		return
	}
	env.Warn("the token has no address at which other hosts reach this one")
	env.Hint("print another one with `syncagent token` when this host has its address, or name it on the others: syncagent join TOKEN --peer HOST:PORT")
}

// LoadToken reads the token with which this host joined.
func LoadToken(cfg config.Config) (*acl.Token, error) {
	t, err := cfg.Token()
	if err == nil {
		return t, nil
	}
	code := api.Code("bad_token")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		code = "file"
	case api.CodeOf(err) == api.CodeWrongNetwork:
		code = api.CodeWrongNetwork
	}
	return nil, api.Errorf(code, "token file %s: %w", cfg.TokenFile(), convert.Reason(err)).
		WithHint("copy it from another host, where it is beside the configuration, or run `syncagent join TOKEN` here")
}

// SignedToken is a join token with its signed text.
type SignedToken struct {
	*acl.Token
	Text string
}

// save keeps the token beside the configuration: by it the host knows its network.
func (t SignedToken) save(cfg config.Config) error {
	return userfile.Write(cfg.TokenFile(), []byte(t.Text+"\n"), 0o644)
}

// NewToken signs a join token with the addresses of peers and of some members, and the policy in force.
func NewToken(ctx context.Context, env *cli.Env, cfg config.Config, g record.Genesis, key ed25519.PrivateKey, life time.Duration, peers ...string) (SignedToken, error) {
	network, admins, err := cfg.Trust()
	if err != nil {
		return SignedToken{}, err
	}
	t := &acl.Token{
		Network: network, Genesis: g, Admins: admins, Bootstrap: tokenAddresses(ctx, env, &cfg, peers), Expires: time.Now().Add(life),
	}
	if p := policyInForce(ctx, env, cfg); p != nil {
		t.PolicySerial, t.PolicyHash = p.Serial, p.Hash
	}
	text, err := t.Sign(key)
	return SignedToken{t, text}, err
}

func showToken(env *cli.Env, t SignedToken) {
	env.Show(map[string]any{
		"token": t.Text, "network": t.Network.String(), "expires": t.Expires.UTC().Format(time.RFC3339), "bootstrap": t.Bootstrap,
	}, func() { fmt.Fprintln(env.Stdout, t.Text) })
}

// policyInForce asks the agent for the policy, and reads policy.txt if it does not run. It returns nil if there is none.
func policyInForce(ctx context.Context, env *cli.Env, cfg config.Config) *acl.Signed {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	local := &cli.Env{Socket: cfg.API.Socket} // whatever agent the flags name
	if now, err := local.Policy(ctx); err == nil {
		return now.Signed
	}
	text, _ := os.ReadFile(cfg.PolicyFile()) // as it was signed
	signed, _ := acl.ParseSigned(text)
	return signed
}

// AddAdminKeyFlag lets the user name the file of the key that signs policies and tokens. Empty means the one beside the configuration.
func AddAdminKeyFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "admin-key", "", "sign with the key in `FILE`")
}
