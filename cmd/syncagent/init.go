package main

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"slices"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/config"
	"syncagent/crdtstore/record"
)

type initOptions struct {
	setupOptions
	admins []string
}

var _ = command("", "setup", (*cli).runInit, func(_ *cli, cmd *cobra.Command, o *initOptions) {
	cmd.Use = "init"
	cmd.Short = "Create a new network with this host as its first member"
	cmd.Long = `Create a new network with this host as its first member. This creates an identity, an admin
key, a policy and a configuration. The last line on stdout is a join token for the other
hosts. The token is not secret.

The first policy lets every admitted host read and write everything; policy.txt explains how to
restrict it. Anyone with admin.key controls the policy: keep a copy of it in a safe place.

Running init again changes nothing and prints a new token. If this host was part of a network
and only its configuration is missing, init explains how to join that network again.`
	o.add(cmd)
	cmd.Flags().StringSliceVar(&o.admins, "admin", nil, "`PUBKEY` (12D3KooW...) of another admin")
})

func (c *cli) runInit(ctx context.Context, _ []string, o initOptions) error {
	s, err := c.beginSetup(o.setupOptions)
	switch {
	case err != nil:
		return err
	case s.old.Network != "":
		return c.initialisedAlready(ctx, s, o.setupOptions)
	case s.leftovers != nil:
		return s.leftovers.refuseInit(s.layout, o.name)
	}
	var pinned []record.PublicKey
	for _, text := range o.admins {
		key, err := record.ParsePublicKey(text)
		if err != nil {
			return usagef("--admin: %v", err)
		}
		pinned = append(pinned, key)
	}
	kept := present(s.cfg.IdentityFile(), s.cfg.AdminKeyFile())
	identity, err := s.makeFiles()
	if err != nil {
		return err
	}
	admin, err := loadOrCreateKey(s.cfg.AdminKeyFile())
	if err != nil {
		return err
	}
	token, err := c.writeNetwork(ctx, &s.cfg, newGenesis(admin, pinned), admin, record.KeyOf(identity))
	if err != nil {
		return err
	}
	if err := saveConfig(s.old, s.cfg); err != nil { // last: without a configuration the next init starts over
		return err
	}
	c.note("this host is %s %s, the first member of network %s", s.cfg.Name, record.KeyOf(identity), s.cfg.Network)
	c.note("wrote %s, and in the same directory identity.key, admin.key and policy.txt", s.file)
	for _, file := range kept {
		c.note("using the existing %s", file)
	}
	c.note("next: run `%s`, and `syncagent join TOKEN` on every other host, with this token:", startCommand(s.file, s.flag()))
	c.warnUnreachable(s.cfg, token.Bootstrap)
	c.showToken(token)
	return nil
}

func (c *cli) initialisedAlready(ctx context.Context, s setup, o setupOptions) error {
	cfg := s.old
	c.note("%s is part of network %s already: nothing changed", cfg.AgentName(), cfg.Network)
	c.noteIgnored(o, cfg)
	if len(present(cfg.IdentityFile())) == 0 {
		c.warn("%s is missing: restore it, or create a new identity with `syncagent join \"$(cat %s)\"%s`", cfg.IdentityFile(), cfg.TokenFile(), s.flag())
	}
	return c.printToken(ctx, cfg, "", defaultTokenLife)
}

// writeNetwork writes the first policy and the token of a new network beside the configuration, and returns the token.
func (c *cli) writeNetwork(ctx context.Context, cfg *config.Config, g record.Genesis, admin ed25519.PrivateKey, host record.PublicKey) (signedToken, error) {
	network := g.ID()
	cfg.Network = network.String()
	for _, k := range g.Admins {
		cfg.Admins = append(cfg.Admins, k.String())
	}
	text := acl.InitialPolicy(network, cfg.Name, host)
	if err := writeFile(cfg.PolicyFile(), acl.Sign(text, network, admin), 0o644); err != nil {
		return signedToken{}, err
	}
	token, err := c.newToken(ctx, *cfg, g, admin, defaultTokenLife)
	if err != nil {
		return token, err
	}
	return token, token.save(*cfg)
}

// newGenesis returns a new genesis, from whose hash the network gets its ID.
func newGenesis(admin ed25519.PrivateKey, pinned []record.PublicKey) record.Genesis {
	g := record.Genesis{Admins: append(pinned, record.KeyOf(admin))}
	_, _ = rand.Read(g.Nonce[:]) // it cannot fail since Go 1.24
	slices.SortFunc(g.Admins, record.CompareKeys)
	g.Admins = slices.Compact(g.Admins)
	return g
}
