package policyedit

import (
	"context"
	"errors"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// Admins sign a handover one after the other, each on their own machine. It passes between them as a file.

// readHandover returns the handover that the argument @FILE names, or nil if the arguments are keys.
func readHandover(network *signing.Network, args []string) (*acl.Handover, error) {
	if !slices.ContainsFunc(args, func(word string) bool { return strings.HasPrefix(word, "@") }) {
		return nil, nil
	}
	if len(args) > 1 {
		return nil, cli.Usagef("@FILE names the new keys, so it must be the only argument").WithHint("give your own key with --admin-key")
	}
	name := args[0][1:]
	text, err := cli.ReadFile("handover", name, acl.MaxHandoverFile)
	if err != nil {
		return nil, err
	}
	f, err := acl.ParseHandoverFile(text)
	if err != nil {
		return nil, cli.Usagef("%s: %v", name, err).WithHint("`syncagent acl handover KEY... --out FILE` writes such a file")
	}
	if f.Network != network.ID {
		return nil, api.Errorf(api.CodeWrongNetwork, "%s is for network %s, this is %s", name, f.Network, network.ID)
	}
	return &f.Handover, nil
}

// confirmHandover shows a handover that another admin has begun, and asks whether to go on with it.
func confirmHandover(ctx context.Context, env *cli.Env, h acl.Handover, yes bool) error {
	now, err := env.Policy(ctx)
	if err != nil {
		return err
	}
	var lines []string
	list := func(verb string, keys []record.PublicKey, has func(record.PublicKey) bool) {
		for _, key := range keys {
			if has(key) {
				lines = append(lines, strings.TrimSpace(verb+" "+key.String()+" "+now.All.AuthorName(key)))
			}
		}
	}
	list("keeps    ", h.To, func(key record.PublicKey) bool { return slices.Contains(h.From, key) })
	list("adds     ", h.To, func(key record.PublicKey) bool { return !slices.Contains(h.From, key) })
	list("removes  ", h.From, func(key record.PublicKey) bool { return !slices.Contains(h.To, key) })
	list("signed by", h.From, h.SignedBy)
	show := env.Warn // also with --quiet
	if yes {
		show = env.Note
	}
	show("this handover of %s\n  %s", api.UTC(h.Time), strings.Join(lines, "\n  "))
	if !yes && !env.Stdin.IsTerminal() {
		return cli.Usagef("will not sign a handover from a file without confirmation").WithHint("compare the keys with their owners; then add -y")
	}
	return env.Confirm(yes, "sign this handover")
}

// writeHandover writes a handover for the next admin. It replaces no file but another handover, because the name may be that of a key.
func writeHandover(env *cli.Env, network *signing.Network, h acl.Handover, name string) error {
	if userfile.IsRegular(name) {
		old, unread := cli.ReadFile("handover", name, acl.MaxHandoverFile)
		if _, err := acl.ParseHandoverFile(old); errors.Join(unread, err) != nil {
			return api.Errorf("exists", "%s exists, and is not a handover", name).WithHint("choose another file with --out")
		}
	}
	if err := userfile.Write(name, acl.HandoverFile{Network: network.ID, Handover: h}.Encode(), 0o644); err != nil {
		return err
	}
	have, need := len(h.Signatures), acl.Majority(len(h.From))
	env.Note("wrote %s, which has %d of the %d signatures that it needs; the admin keys have not changed yet", name, have, need)
	next := "syncagent acl handover " + shell.Quote("@"+name)
	if need-have > 1 {
		env.Note("next, another admin runs: %s --out %s", next, shell.Quote(name))
	} else {
		env.Note("next, another admin who has one of the new keys runs: %s", next)
	}
	env.Show(map[string]any{"file": name, "signatures": have, "needed": need}, func() {})
	return nil
}
