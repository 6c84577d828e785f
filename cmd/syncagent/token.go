package main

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
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/crdtstore/record"
)

const defaultTokenLife = 30 * 24 * time.Hour

type tokenOptions struct {
	adminKey string
	expires  string
}

var _ = command("", rare, (*cli).runToken, func(c *cli, cmd *cobra.Command, o *tokenOptions) {
	cmd.Use = "token"
	cmd.Short = "Print a token with which other hosts can join"
	cmd.Long = `Print a token with which other hosts can join. It can be used any number of times until it
expires, and is not secret: it contains the network ID, the public keys of the admins, and
the addresses of agents. A host that joined has no rights until it is admitted.

The token must be signed with an admin key with which the network was created. The default is
admin.key beside the configuration.`
	cmd.Flags().StringVar(&o.expires, "expires", "30d", "the token is valid for `D`")
	addAdminKeyFlag(cmd, &o.adminKey)
})

func (c *cli) runToken(ctx context.Context, _ []string, o tokenOptions) error {
	life, err := parsePositive("--expires", o.expires)
	if err != nil {
		return err
	}
	cfg, err := c.loadNetworkConfig()
	if err != nil {
		return err
	}
	return c.printToken(ctx, cfg, o.adminKey, life)
}

// loadNetworkConfig reads the configuration of a host that is part of a network.
func (c *cli) loadNetworkConfig() (config.Config, error) {
	cfg, err := c.loadConfig(nil)
	if err == nil && cfg.Network == "" {
		err = api.Errorf(api.CodeBadConfig, "%s: this host belongs to no network yet", cfg.File).
			WithHint("`syncagent init` creates a network, `syncagent join TOKEN` joins one")
	}
	return cfg, err
}

// policyKey reads the key that signs policies for the network.
func policyKey(cfg config.Config, adminKey string) (ed25519.PrivateKey, error) {
	key, file, err := readAdminKey(cfg, adminKey)
	if err != nil {
		return nil, err
	}
	if me := record.KeyOf(key).String(); !slices.Contains(cfg.Admins, me) {
		return nil, usagef("admin key %s: %s is no admin of this network", file, me).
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

// tokenKey reads the key that signs tokens for the network, and the network's genesis.
func tokenKey(cfg config.Config, adminKey string) (key ed25519.PrivateKey, g record.Genesis, err error) {
	key, file, err := readAdminKey(cfg, adminKey)
	if err != nil {
		return nil, g, err
	}
	known, err := loadToken(cfg)
	if err != nil {
		return nil, g, err
	}
	if me := record.KeyOf(key); !slices.Contains(known.Genesis.Admins, me) {
		return nil, g, usagef("admin key %s: the network was not created with %s", file, me).
			WithHint("tokens must be signed with one of the first admin keys: %s", known.Genesis.Admins)
	}
	return key, known.Genesis, nil
}

// printToken prints a new token for this host's network.
func (c *cli) printToken(ctx context.Context, cfg config.Config, adminKey string, life time.Duration) error {
	key, genesis, err := tokenKey(cfg, adminKey)
	if err != nil {
		return err
	}
	token, err := c.newToken(ctx, cfg, genesis, key, life)
	if err != nil {
		return err
	}
	c.warnUnreachable(cfg, token.Bootstrap)
	c.showToken(token)
	return nil
}

// warnUnreachable warns of a token with which no other host finds this one: at its making the host had no address, as in the build
// of an image.
func (c *cli) warnUnreachable(cfg config.Config, bootstrap []string) {
	if anyRemote(bootstrap) || len(cfg.Announce) == 0 && !anyRemote(cfg.Listen) {
		return
	}
	c.warn("the token has no address at which other hosts reach this one")
	c.hint("print another one with `syncagent token` when this host has its address, or name it on the others: syncagent join TOKEN --peer HOST:PORT")
}

// loadToken reads the token with which this host joined.
func loadToken(cfg config.Config) (*acl.Token, error) {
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

// signedToken is a token with its text.
type signedToken struct {
	*acl.Token
	text string
}

// save keeps the token beside the configuration: by it the host knows its network.
func (t signedToken) save(cfg config.Config) error {
	return writeFile(cfg.TokenFile(), []byte(t.text+"\n"), 0o644)
}

func (c *cli) newToken(ctx context.Context, cfg config.Config, g record.Genesis, key ed25519.PrivateKey, life time.Duration) (signedToken, error) {
	network, admins, err := cfg.Trust()
	if err != nil {
		return signedToken{}, err
	}
	t := &acl.Token{
		Network: network, Genesis: g, Admins: admins, Bootstrap: bootstrapAddresses(cfg), Expires: time.Now().Add(life),
	}
	if p := c.policyInForce(ctx, cfg); p != nil {
		t.PolicySerial, t.PolicyHash = p.Serial, p.Hash
	}
	text, err := t.Sign(key)
	return signedToken{t, text}, err
}

func (c *cli) showToken(t signedToken) {
	c.show(map[string]any{
		"token": t.text, "network": t.Network.String(), "expires": t.Expires.UTC().Format(time.RFC3339), "bootstrap": t.Bootstrap,
	}, func() { fmt.Fprintln(c.stdout, t.text) })
}

// policyInForce asks the agent for the policy, and reads policy.txt if it does not run. It returns nil if there is none.
func (c *cli) policyInForce(ctx context.Context, cfg config.Config) *acl.Signed {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	local := &cli{socket: cfg.API.Socket} // whatever agent the flags name
	if now, err := local.policy(ctx); err == nil {
		return now.Signed
	}
	text, _ := os.ReadFile(cfg.PolicyFile()) // as it was signed
	signed, _ := acl.ParseSigned(text)
	return signed
}
