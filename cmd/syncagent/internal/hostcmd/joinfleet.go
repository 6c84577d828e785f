//go:build linux && !client

package hostcmd

import (
	"cmp"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/record"
	"syncagent/internal/text/lazyregexp"
)

// A host usually takes the file of `init --fleet` as its configuration. A container cannot, if that file is a read-only secret: the
// identity has to lie beside the configuration. So join takes what the file says about the network, and writes a configuration of its own.

// maxFleetFile is the limit of any configuration, in bytes.
const maxFleetFile = 1 << 20

// networkLine matches a line that every configuration has, and no token.
var networkLine = lazyregexp.New(`(?m)^network:`)

// isConfiguration reports whether a file is a configuration. It reads no pipe, which could be read only once.
func isConfiguration(file string) bool {
	if !userfile.IsRegular(file) {
		return false
	}
	text, err := cli.ReadFile("token", file, maxFleetFile)
	return err == nil && networkLine().Match(text)
}

// readFleetFile returns what a host needs of that file to join.
func readFleetFile(env *cli.Env, file string) (t joinToken, err error) {
	cfg, err := config.Load(file, nil)
	if err != nil {
		return t, err
	}
	if cfg.InvitationPath != "" {
		return t, cli.Usagef("%s has its invitation in another file, which join does not read", file).
			WithHint("give join a file with the setting invitation, or that other file")
	}
	text := cmp.Or(cfg.Invitation, cfg.NetworkToken)
	if text == "" {
		return t, api.Errorf("bad_token", "%s is a configuration without a token or an invitation", file).
			WithHint("give join the file of `syncagent init --fleet`, or what `syncagent token` or `syncagent acl invite` prints")
	}
	t.Token, t.Text, t.invitation, err = acl.ParseInvitation(text)
	if err != nil {
		return t, api.Errorf("bad_token", "%s: %w", file, err)
	}
	if len(cfg.Mirrors)+len(cfg.Templates)+len(cfg.Triggers)+len(cfg.LocalRules) > 0 {
		env.Warn("join does not copy the mirrors, templates, triggers and local_rules of %s", file)
	}
	t.peers = cfg.Bootstrap
	if t.invitation == nil || cfg.FirstPolicy == "" {
		return t, nil
	}
	first, err := acl.ParseSigned([]byte(cfg.FirstPolicy))
	if err != nil {
		return t, api.Errorf(api.CodeBadPolicy, "%s: first_policy: %w", file, err)
	}
	if _, known := first.File.Invitation(record.KeyOf(t.invitation)); known { // with a newer invitation, only a member can admit this host
		t.firstPolicy = []byte(cfg.FirstPolicy)
	}
	return t, nil
}
