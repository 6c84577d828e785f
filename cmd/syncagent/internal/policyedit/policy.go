package policyedit

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/edition"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// A command that loses the race against another change starts again after a random time. One of the racing commands wins each round.
const (
	maxAttempts = 1000
	retryStep   = 20 * time.Millisecond // the longest pause doubles with each attempt
	retryMost   = 2 * time.Second
)

// checkDraft is signing.CheckPolicy for the text in force, or a command's edit of it. The agent runs the tests.
func checkDraft(ctx context.Context, env *cli.Env, name string, text []byte) (*acl.File, error) {
	file, err := acl.Parse(acl.Unsigned(text))
	if err != nil {
		return nil, signing.BadPolicy(name, err)
	}
	failed, err := askTests(ctx, env, text, file)
	if err != nil {
		return nil, err
	}
	return file, signing.PolicyFaults(name, file, failed)
}

// askTests describes the test lines of a text that do not hold. File is the parsed text.
func askTests(ctx context.Context, env *cli.Env, text []byte, file *acl.File) ([]string, error) {
	if len(file.Tests) == 0 {
		return nil, nil
	}
	answer, err := env.AskPolicy(ctx, &apiv1.ShowRequest{Draft: text})
	if err != nil {
		return nil, err
	}
	return answer.FailedTests, nil
}

func errNoPolicy() *api.Error {
	return api.Errorf(api.CodeNoPolicy, "no policy yet").WithHint("%s", api.CodeNoPolicy.Hint())
}

// editPolicy is applyPolicy for a change of the text in force, which there must be.
func editPolicy(ctx context.Context, env *cli.Env, adminKey string, check func(context.Context, *change) error, edit func(*change) ([]byte, error)) error {
	return applyPolicy(ctx, env, adminKey, check, ofTextInForce(edit))
}

// ofTextInForce returns an edit that fails if no policy is in force.
func ofTextInForce(edit func(*change) ([]byte, error)) func(*change) ([]byte, error) {
	return func(p *change) ([]byte, error) {
		if p.now == nil {
			return nil, errNoPolicy()
		}
		return edit(p)
	}
}

// applyPolicy calls edit for a new text and check for what that text takes away, signs it, and returns when it is in force
// on the agent and the members that are reached have had a moment to get it. A nil text from edit means that there is nothing to do; check may be nil, and may add to the text. If another
// change comes first, both are called again.
func applyPolicy(ctx context.Context, env *cli.Env, adminKey string, check func(context.Context, *change) error, edit func(*change) ([]byte, error)) error {
	admin, err := signing.LoadAdmin(ctx, env, adminKey)
	if err != nil {
		return err
	}
	return applyAs(ctx, env, admin, check, edit)
}

// applyAs is applyPolicy for an admin whose key is loaded.
func applyAs(ctx context.Context, env *cli.Env, admin *signing.Admin, check func(context.Context, *change) error, edit func(*change) ([]byte, error)) error {
	for attempt, wait := 1, retryStep; ; attempt, wait = attempt+1, min(2*wait, retryMost) {
		p := &change{network: admin.ID, admins: admin.Admins, signer: record.KeyOf(admin.Key)}
		if err := p.draft(ctx, env, admin, check, edit); err != nil {
			return err
		}
		var err error
		switch {
		case p.text == nil && p.mayRepeat:
			showInForce(env, p.now.Serial, fmt.Sprintf("%x", p.now.Hash), "nothing to change")
		case p.text == nil:
			env.Note("nothing to change")
		case p.dryRun:
			env.Note("dry run: nothing changed")
		default:
			err = putInForce(ctx, env, admin, p)
		}
		if err == nil && !p.confirms && !p.handsOver {
			reportReach(ctx, env, p.signed)
		}
		if api.CodeOf(err) != api.CodePrecondition || p.once || attempt == maxAttempts {
			return err
		}
		if !pause.For(ctx, rand.N(wait)) {
			return ctx.Err()
		}
	}
}

// draft makes the text from the policy in force, and shows the admin what it does. Without an admin, it assumes the last signer.
func (p *change) draft(ctx context.Context, env *cli.Env, admin *signing.Admin, check func(context.Context, *change) error, edit func(*change) ([]byte, error)) error {
	if err := p.load(ctx, env); err != nil {
		return err
	}
	if admin != nil {
		if err := admin.CheckBase(p.base()); err != nil {
			return err
		}
	} else if p.now != nil {
		p.signer, _ = p.now.SignedBy(p.network, p.admins.Keys())
	}
	text, err := edit(p)
	if err != nil || text == nil {
		return err
	}
	if err := p.set(text); err != nil {
		return err
	}
	if err := p.listForeignLines(ctx, env); err != nil {
		return err
	}
	p.warnOfInheritedRules(ctx, env)
	if check != nil {
		err = check(ctx, p)
	}
	for _, w := range p.takeWarnings() {
		env.Warn("%s", w)
	}
	if err != nil {
		return err
	}
	if err := p.markKept(); err != nil {
		return err
	}
	if p.mayRepeat && p.repeats() {
		p.text = nil
	}
	return nil
}

// putInForce signs the text. It fails with CodePrecondition if another text has replaced the one that the change started from.
func putInForce(ctx context.Context, env *cli.Env, admin *signing.Admin, p *change) error {
	text, open, err := p.withParent(ctx, env)
	if err != nil {
		return err
	}
	if p.now == nil { // the agent cannot check a text without a parent, and a question may have waited long
		now, err := env.Policy(ctx)
		if err != nil && api.CodeOf(err) != api.CodeNoPolicy {
			return err
		}
		if now != nil {
			return api.Errorf(api.CodePrecondition, "the policy was changed meanwhile: serial %d is in force now", now.Serial).
				WithHint("run this command again to start from the new policy")
		}
	}
	signed := admin.SignPolicy(edition.Set(text, *cmp.Or(p.edition, &p.serial), p.serial), p.base())
	r, err := cli.Ask(ctx, env, env.Agent().Policy.Apply, &apiv1.ApplyRequest{Signed: signed})
	if err != nil {
		return err
	}
	admin.Applied(env, signed)
	p.signed = signed
	showInForce(env, r.GetSerial(), r.GetHash(), fmt.Sprintf("policy with serial %d is in force here", r.GetSerial()))
	for _, fork := range open {
		env.Warn("%s was made at the same time elsewhere, and is not merged: `syncagent acl log` says what to do", NameOf(fork))
	}
	return p.leftovers.remove(ctx, env)
}

// showInForce prints the result of a change.
func showInForce(env *cli.Env, serial uint64, hash, note string) {
	env.Show(map[string]any{"serial": serial, "hash": hash}, func() { env.Note("%s", note) })
}

// FindKey returns the key that a word means.
func FindKey(p *cli.Policy, word string) (record.PublicKey, error) {
	key, err := p.All.Find(word)
	if err != nil {
		return key, cli.Usagef("%v", err).WithHint("`syncagent hosts` lists the hosts; you can also use a peer ID")
	}
	return key, nil
}

// isInvitation reports whether a key is that of an invitation.
func isInvitation(p *cli.Policy, key record.PublicKey) bool {
	_, is := p.File.Invitation(key)
	return is
}

// textToEdit returns the text in force for a change of one host. A host that came by an invitation has lines of its own in it, so that it
// stays what it is.
func textToEdit(p *cli.Policy, word string) (text []byte, key record.PublicKey, err error) {
	key, err = FindKey(p, word)
	if err == nil {
		text, err = acl.Adopt(p.Text, p.All, key)
	}
	return text, key, err
}

// unlessInForce returns nil for the text in force.
func unlessInForce(p *cli.Policy, text []byte) []byte {
	if string(text) == string(p.Text) {
		return nil
	}
	return text
}

// AddRules appends rules to the policy in force, for a command that needs them. They must not break its tests.
func AddRules(ctx context.Context, env *cli.Env, adminKey string, rules []string) error {
	if len(rules) == 0 {
		return nil
	}
	format := env.Format
	env.Format = "" // the caller has a result of its own to print
	defer func() { env.Format = format }()
	err := editPolicy(ctx, env, adminKey, nil, func(p *change) ([]byte, error) {
		text := append(acl.Unsigned(p.now.Text), strings.Join(rules, "\n")+"\n"...)
		_, err := checkDraft(ctx, env, "the policy with "+strings.Join(rules, ", "), text)
		return text, err
	})
	if err != nil {
		return err
	}
	for _, rule := range rules {
		env.Note("added to the policy: %s", rule)
	}
	env.Hint("if you keep the policy in a file, add that there too")
	return nil
}
