//go:build linux && !client

package hostcmd

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/record"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/text/shell"
)

type initOptions struct {
	setupOptions
	admins []string
	fleet  fleetOptions
}

// Init returns the command `syncagent init`.
func Init(env *cli.Env) *cobra.Command {
	var o initOptions
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create a new network with this host as its first member",
		Long: `Create a new network, with an admin key and a first policy that lets every host read and write
everything. Anyone with admin.key controls the network: keep a copy in a safe place.`,
		Example: `  # One secret configuration file for all hosts, made on any machine
  syncagent init --fleet fleet --peer web1 --peer web2

  # Or make this host the first member, and print a token for "syncagent join"
  syncagent init --name web1`,
		RunE: cli.RunWith(env, runInit, &o),
	}
	o.add(cmd)
	o.fleet.add(cmd)
	cmd.Flags().StringSliceVar(&o.admins, "admin", nil, "`PUBKEY` (12D3KooW...) of another admin; give none, or at least two")
	cli.GroupFlags(cmd, "the first member", "dir", "name", "listen", "http", "services")
	cli.GroupFlags(cmd, "a fleet", "fleet", "peer", "until", "hosts", "group", "policy", "no-invitation")
	return cmd
}

func runInit(ctx context.Context, env *cli.Env, _ []string, o initOptions) error {
	if o.fleet.dir != "" || env.Given("fleet") {
		return initFleet(env, o)
	}
	for _, flag := range fleetFlags {
		if env.Given(flag) {
			return cli.Usagef("--%s needs --fleet DIR", flag)
		}
	}
	if err := initNetwork(ctx, env, o); err != nil || !o.services {
		return err
	}
	return env.EnableServices(ctx, false)
}

func initNetwork(ctx context.Context, env *cli.Env, o initOptions) error {
	s, err := beginSetup(env, o.setupOptions)
	switch {
	case err != nil:
		return err
	case s.old.Network != "":
		return initialisedAlready(ctx, env, s, o.setupOptions)
	case s.leftovers != nil:
		return s.leftovers.refuseInit(s.layout, o.name)
	}
	pinned, err := o.otherAdmins(&s.cfg)
	if err != nil {
		return err
	}
	kept := safepath.Existing(s.cfg.IdentityFile(), s.cfg.AdminKeyFile())
	identity, err := s.makeFiles()
	if err != nil {
		return err
	}
	admin, err := loadOrCreateKey(s.cfg.AdminKeyFile())
	if err != nil {
		return err
	}
	g := newGenesis(admin, pinned)
	signed := acl.Sign(acl.InitialPolicy(g.ID(), s.cfg.Name, record.KeyOf(identity)), g.ID(), admin)
	_, token, err := found(&s.cfg, g, admin, signed, signing.TokenAddresses(ctx, env, signing.ConfigOf(&s.cfg), nil), signing.DefaultTokenLife)
	if err != nil {
		return err
	}
	if err := userfile.Write(s.cfg.PolicyFile(), signed, 0o644); err != nil {
		return err
	}
	if err := token.Save(s.cfg); err != nil {
		return err
	}
	if err := saveConfig(s.old, s.cfg); err != nil { // last: without a configuration the next init starts over
		return err
	}
	env.Note("this host is %s %s, the first member of network %s", s.cfg.Name, record.KeyOf(identity), s.cfg.Network)
	env.Note("wrote %s, and in the same directory identity.key, admin.key and policy.txt", s.file)
	for _, file := range kept {
		env.Note("using the existing %s", file)
	}
	if s.starts {
		env.Note("next: run `syncagent join TOKEN --services` on every other host, with this token:")
	} else {
		env.Note("next: run `%s`, and `syncagent join TOKEN` on every other host, with this token:", systemd.StartCommand(s.file, s.quotedFlag()))
	}
	signing.WarnUnreachable(env, signing.ConfigOf(&s.cfg), token.Bootstrap)
	showToken(env, token)
	return nil
}

// otherAdmins returns the keys of --admin. It refuses them if the network would have exactly two admin keys, with those that the
// configuration lists and the one beside it.
func (o initOptions) otherAdmins(cfg *config.Config) ([]record.PublicKey, error) {
	pinned, err := acl.ParsePeerIDs(o.admins)
	if err != nil {
		return nil, cli.Usagef("--admin: %v", err)
	}
	own := "the key that init will make"
	if key, err := keys.Load(cfg.AdminKeyFile()); err == nil {
		own = record.KeyOf(key).String()
	}
	all := slices.Concat(acl.PeerIDs(pinned), cfg.Admins, []string{own})
	slices.Sort(all)
	if len(slices.Compact(all)) == 2 {
		return nil, signing.RefuseTwoKeys("give its peer ID to a further --admin")
	}
	return pinned, nil
}

func initialisedAlready(ctx context.Context, env *cli.Env, s setup, o setupOptions) error {
	cfg := s.old
	env.Note("%s is part of network %s already: nothing changed", cfg.AgentName(), cfg.Network)
	noteIgnored(env, o, cfg)
	env.Ignored("the network exists; `syncagent acl handover` changes its admin keys", "admin")
	if len(safepath.Existing(cfg.IdentityFile())) == 0 && !cfg.SetsInvitation() {
		env.Warn("%s is missing: restore it, or create a new identity with `syncagent join \"$(cat %s)\"%s`", cfg.IdentityFile(), shell.Quote(cfg.TokenFile()), s.quotedFlag())
	}
	n, err := signing.OwnNetwork(ctx, cfg)
	if err != nil {
		return err
	}
	return printToken(ctx, env, n, "", signing.DefaultTokenLife)
}

// found names a new network in a configuration. It returns the first policy, parsed, and a token with these addresses.
func found(cfg *config.Config, g record.Genesis, key ed25519.PrivateKey, signed []byte, addresses []string, life time.Duration) (*acl.Signed, signing.SignedToken, error) {
	policy, err := acl.ParseSigned(signed)
	if err != nil {
		return nil, signing.SignedToken{}, err
	}
	cfg.Network = g.ID().String()
	pinAdmins(cfg, g.Admins)
	token, err := signing.FirstToken(g, key, policy, addresses, life)
	return policy, token, err
}

// newGenesis returns a new genesis, from whose hash the network gets its ID.
func newGenesis(admin ed25519.PrivateKey, pinned []record.PublicKey) record.Genesis {
	g := record.Genesis{Admins: append(pinned, record.KeyOf(admin))}
	_, _ = rand.Read(g.Nonce[:]) // it cannot fail since Go 1.24
	slices.SortFunc(g.Admins, record.CompareKeys)
	g.Admins = slices.Compact(g.Admins)
	return g
}
