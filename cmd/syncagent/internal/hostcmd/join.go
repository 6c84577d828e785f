//go:build linux && !client

package hostcmd

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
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

type joinOptions struct {
	setupOptions
	peers []string
	wait  bool
}

// Join returns the command `syncagent join`.
func Join(env *cli.Env) *cobra.Command {
	var o joinOptions
	cmd := &cobra.Command{
		Use:   "join TOKEN|@FILE|-",
		Short: "Join a network",
		Long: `Create an identity and a configuration for an existing network. With a token, an admin then has to
admit this host. With an invitation, nobody has to; it is a secret, so pass it as @FILE or "-".`,
		Example: `  # With a token from "syncagent token"; prints the line for "syncagent acl admit"
  syncagent join TOKEN --name web2

  # With an invitation; start the agent, and wait for the files of its group
  syncagent join @/run/invitation --services --wait`,
		Args: cli.Args(-1, "TOKEN"),
		RunE: cli.RunWith(env, runJoin, &o),
	}
	o.add(cmd)
	cmd.Flags().BoolVar(&o.wait, "wait", false, "with --services: "+cli.WaitForServicesUsage)
	cmd.Flags().StringSliceVar(&o.peers, "peer", nil, "`ADDR` of an agent to connect to first: host:port or a multiaddress")
	return cmd
}

// joinToken is what a host joins with: a token, and the key of an invitation or nil.
type joinToken struct {
	signing.SignedToken
	invitation ed25519.PrivateKey

	// Only the file of a fleet has these.
	peers       []string
	firstPolicy []byte
}

func runJoin(ctx context.Context, env *cli.Env, args []string, o joinOptions) error {
	if o.wait && !o.services {
		return cli.Usagef("--wait needs --services")
	}
	if err := joinNetwork(env, args, o); err != nil || !o.services {
		return err
	}
	return env.EnableServices(ctx, o.wait)
}

func joinNetwork(env *cli.Env, args []string, o joinOptions) error {
	t, err := readToken(env, args)
	if err != nil {
		return err
	}
	o.peers = mergePeers(t.peers, signing.TrimPeers(o.peers))
	if t.invitation != nil { // nodes of Kubernetes may have longer names; the policy tells invited hosts apart by their keys
		o.name = o.name[:min(len(o.name), acl.MaxAlias)]
	}
	s, err := beginSetup(env, o.setupOptions)
	switch {
	case err != nil:
		return err
	case s.old.Network == t.Network.String():
		return joinAgain(env, s.old, t, o)
	case s.old.Network != "":
		return api.Errorf("wrong_network", "this host is part of another network: %s, the token is of %s", s.old.Network, t.Network).
			WithHint("choose another directory for the new network with --dir; or stop the agent, and move %s and the data in %s away first\n"+
				"keep both: the data may be the only copy of its values, and mirrors and other settings can be copied back", s.old.File, s.old.DataDir)
	}
	return join(env, s, t, o.peers)
}

// readToken reads the words of the command line, @FILE or standard input. A token may be in several pieces.
func readToken(env *cli.Env, words []string) (t joinToken, err error) {
	const limit = 64 << 10
	if file, isFile := strings.CutPrefix(words[0], "@"); isFile && len(words) == 1 && isConfiguration(file) {
		return readFleetFile(env, file)
	}
	text, seen, err := env.TextOf("token", strings.Join(words, ""), limit)
	if err != nil {
		return t, err
	}
	t.Token, t.Text, t.invitation, err = acl.ParseInvitation(text)
	if _, alone := acl.ParseToken(words[0]); err != nil && len(words) > 1 && alone == nil && words[1][:1] != "+" {
		return t, cli.Usagef("syncagent join takes one TOKEN, not also %q", words[1]).WithHint("an address of an agent is given with --peer")
	}
	if err != nil && userfile.IsRegular(words[0]) {
		return t, cli.Usagef("%s is a file", words[0]).WithHint("to read the token from it: syncagent join @%s", shell.Quote(words[0]))
	}
	if err != nil {
		return t, api.Errorf("bad_token", "%w", err).WithHint("copy the whole token; `syncagent token` prints a new one")
	}
	if t.invitation != nil && seen {
		env.Warn("the invitation is a secret, and other users can see it on the command line")
		env.Hint("use `syncagent join @FILE`")
	}
	return t, nil
}

func join(env *cli.Env, s setup, t joinToken, peers []string) error {
	cfg, before := s.cfg, s.leftovers
	other := before != nil && before.network != (record.NetworkID{}) && before.network != t.Network
	switch {
	case other && before.data != "":
		return api.Errorf("wrong_network", "this host is part of another network: %s is of %s, the token of %s", before.file, before.network, t.Network).
			WithHint("choose another directory for the new network with --dir, or move %s away first", before.data)
	case t.Expired(time.Now()) && (before == nil || before.token != t.Text): // a host may always rejoin with its own token
		return api.Errorf("bad_token", "the token expired at %s", t.Expires.UTC().Format(time.RFC3339)).
			WithHint("`syncagent token`, with the admin key, prints a new one; the clock of this host says %s", time.Now().UTC().Format(time.RFC3339))
	}
	cfg.Network = t.Network.String()
	pinAdmins(&cfg, t.Admins)
	cfg.Bootstrap = mergePeers(s.old.Bootstrap, mergePeers(t.Bootstrap, peers))
	if faults := cfg.Check(); len(faults) > 0 {
		return cli.Usagef("%s", faults[0])
	}
	key, err := s.makeFiles()
	if err != nil {
		return err
	}
	if other { // only its token and policy are left, which say nothing of the new network
		if err := os.Rename(cfg.PolicyFile(), cfg.PolicyFile()+".old"); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return cli.ReadFailure("policy", cfg.PolicyFile(), err)
		}
	}
	if err := t.Save(cfg); err != nil {
		return err
	}
	if _, err := saveInvitation(cfg, t.invitation); err != nil {
		return err
	}
	if t.firstPolicy != nil {
		if err := userfile.Write(cfg.PolicyFile(), t.firstPolicy, 0o644); err != nil {
			return err
		}
	}
	if err := saveConfig(s.old, cfg); err != nil {
		return err
	}
	if len(cfg.Bootstrap) == 0 || !s.private && !signing.AnyRemote(cfg.Bootstrap) {
		env.Warn("the token has no address of another host, so this one finds nobody")
		env.Hint("name a host that runs an agent: syncagent join TOKEN%s --peer HOST:PORT", s.quotedFlag())
	}
	id := acl.Identity{Alias: cfg.Name, Key: record.KeyOf(key)}
	files, admission := ", and in the same directory identity.key", "to admit this host, run with the admin key: syncagent acl admit "+shell.Quote(id.String())+" --group @hosts"
	if before != nil && !other {
		files = "; the existing files of this network stay"
	}
	if t.invitation != nil {
		admission = "the invitation admits this host"
	}
	env.Note("wrote %s%s", s.file, files)
	if s.starts {
		env.Note("%s", admission)
	} else {
		env.Note("next: run `%s`; %s", systemd.StartCommand(s.file, s.quotedFlag()), admission)
	}
	showIdentity(env, id)
	return nil
}

// joinAgain restores only files that are missing, and adds the addresses of --peer. A missing identity key is replaced by
// a new one, which has to be admitted again.
func joinAgain(env *cli.Env, old config.Config, t joinToken, o joinOptions) error {
	changed := false
	change := func(format string, args ...any) {
		changed = true
		env.Note(format, args...)
	}
	cfg := old
	err := checkOtherInvitation(cfg, t)
	switch {
	case errors.Is(err, errInvitationEnded) && cfg.HasStore() && userfile.IsRegular(cfg.IdentityFile()): // a pod runs join at each start
		env.Warn("%v; this host keeps the one that it has", err)
		t.invitation = nil
	case err != nil:
		return err
	}
	known, noToken := signing.LoadToken(old)
	if known != nil && t.Expires.After(known.Expires) { // hosts may have moved since the other one
		cfg.Bootstrap = mergePeers(cfg.Bootstrap, t.Bootstrap)
	}
	cfg.Bootstrap = mergePeers(cfg.Bootstrap, o.peers)
	key, err := keys.Load(cfg.IdentityFile()) // before anything changes
	isNew := errors.Is(err, fs.ErrNotExist)
	if err != nil && !isNew {
		return err
	}
	if isNew && o.name != "" {
		cfg.Name = o.name
		if err := acl.CheckAlias(o.name); err != nil {
			return cli.Usagef("name of this host: %v", err)
		}
	}
	if err := saveConfig(old, cfg); err != nil {
		return err
	}
	if !slices.Equal(old.Bootstrap, cfg.Bootstrap) {
		change("changed bootstrap in %s; if the agent runs, use `syncagent reload`", cfg.File)
	}
	if isNew {
		key, err = loadOrCreateKey(cfg.IdentityFile())
		if err != nil {
			return err
		}
		admission := "has to be admitted"
		if t.invitation != nil || cfg.SetsInvitation() || len(safepath.Existing(cfg.InvitationFile())) > 0 {
			admission = "the invitation admits"
		}
		change("%s was missing: this host has a new identity, which %s", cfg.IdentityFile(), admission)
	}
	saved, err := saveInvitation(cfg, t.invitation)
	if err != nil {
		return err
	}
	if saved {
		change("%s has the invitation; if the agent runs, restart it", cfg.InvitationFile())
	}
	if saved && !isNew {
		env.Warn("a member keeps its groups, and gains that of this invitation only if no admin has admitted it by name")
		env.Hint("to give any host a group: syncagent acl admit NAME --group @GROUP")
	}
	if noToken != nil {
		if err := t.Save(cfg); err != nil {
			return err
		}
		change("%s was missing or invalid: replaced it by this token", cfg.TokenFile())
	}
	if !changed {
		env.Note("%s is part of network %s already: nothing changed", cfg.AgentName(), cfg.Network)
	}
	noteIgnored(env, o.setupOptions, cfg)
	showIdentity(env, acl.Identity{Alias: cfg.AgentName(), Key: record.KeyOf(key)})
	return nil
}

var errInvitationEnded = errors.New("the invitation expired")

// checkOtherInvitation refuses a further invitation that could have no effect on this host.
func checkOtherInvitation(cfg config.Config, t joinToken) error {
	known, err := cfg.ReadInvitation()
	switch {
	case t.invitation == nil || err == nil && known.Key.Equal(t.invitation):
		return nil
	case cfg.SetsInvitation():
		return api.Errorf(api.CodePrecondition, "the settings in %s have another invitation", cfg.File).
			WithHint("replace it there, and restart the agent; or give this host a group: syncagent acl admit NAME --group @GROUP")
	case err == nil && t.Expired(time.Now()):
		return api.Errorf("bad_token", "%w at %s", errInvitationEnded, t.Expires.UTC().Format(time.RFC3339)).WithHint("this host keeps the one that it has")
	}
	return nil
}

// saveInvitation keeps the key of an invitation for the agent, unless it is nil or there already.
func saveInvitation(cfg config.Config, key ed25519.PrivateKey) (saved bool, err error) {
	if known, err := cfg.ReadInvitation(); key == nil || err == nil && known.Key.Equal(key) {
		return false, nil
	}
	text, err := keys.Encode(key)
	if err == nil {
		err = userfile.Write(cfg.InvitationFile(), text, 0o600)
	}
	return true, err
}

// showIdentity prints the line that `syncagent acl admit` takes.
func showIdentity(env *cli.Env, id acl.Identity) {
	env.Show(map[string]string{"name": id.Alias, "peer_id": id.Key.String(), "line": id.String()}, func() { fmt.Fprintln(env.Stdout, id) })
}
