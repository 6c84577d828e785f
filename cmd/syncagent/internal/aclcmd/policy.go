package aclcmd

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/crdtstore/record"
)

// maxPolicyFile bounds a policy text with its signatures, in bytes.
const maxPolicyFile = acl.MaxText + 64<<10

// lineOfPolicy matches an identity, a group or a rule.
var lineOfPolicy = regexp.MustCompile(`(?m)^\s*(syncagent-policy|identity|group)\s|^\s*\S+\s+(["\x60]?/|peer\b)`)

// readPolicy reads a policy file that somebody wrote.
func readPolicy(name string) ([]byte, error) {
	text, err := cli.ReadLines("policy", name, maxPolicyFile, lineOfPolicy)
	if err != nil {
		return nil, err
	}
	return text, badPolicy(name, acl.CheckWords(text))
}

// checkPolicy parses a text and runs its tests. The error lists all mistakes, one a line.
func checkPolicy(name string, text []byte) (*acl.File, error) {
	file, err := acl.Parse(acl.Unsigned(text))
	if err != nil {
		return nil, badPolicy(name, err)
	}
	var failed []error
	for _, id := range file.Identities {
		if err := acl.CheckAlias(id.Alias); err != nil {
			failed = append(failed, fmt.Errorf("line %d: %w", id.Line, err))
		}
	}
	for _, f := range acl.CompileFile(file.Network, file).RunTests() {
		failed = append(failed, errors.New(f.String()))
	}
	if err := badPolicy(name, errors.Join(failed...)); err != nil {
		return nil, err
	}
	return file, nil
}

// badPolicy makes one error of the faults of a policy, one a line. It returns nil for none.
func badPolicy(name string, faults error) error {
	if faults == nil {
		return nil
	}
	lines := strings.Split(faults.Error(), "\n")
	if len(lines) == 1 {
		return api.Errorf(api.CodeBadPolicy, "%s: %w", name, faults)
	}
	return api.Errorf(api.CodeBadPolicy, "%s: %d faults\n  %s", name, len(lines), strings.Join(lines, "\n  "))
}

func errNoPolicy() *api.Error {
	return api.Errorf(api.CodeNoPolicy, "no policy yet").WithHint("%s", api.CodeNoPolicy.Hint())
}

// change is a policy text on its way to replace the one in force.
type change struct {
	network record.NetworkID
	admins  []record.PublicKey
	now     *cli.Policy // nil: none is in force, which only a whole text may change
	last    *acl.Signed // in force, or else the highest that was; nil: there was none

	text          []byte // unsigned
	before, after *acl.Policy
}

// editPolicy is applyPolicy for a change of the text in force, which there must be.
func editPolicy(ctx context.Context, env *cli.Env, adminKey string, check func(context.Context, *change) error, edit func(*change) ([]byte, error)) error {
	return applyPolicy(ctx, env, adminKey, check, func(p *change) ([]byte, error) {
		if p.now == nil {
			return nil, errNoPolicy()
		}
		return edit(p)
	})
}

// applyPolicy calls edit for a new text and check for what that text takes away, signs it, and returns when it is in force
// on the agent. A nil text from edit means that there is nothing to do; check may be nil, and may add to the text.
func applyPolicy(ctx context.Context, env *cli.Env, adminKey string, check func(context.Context, *change) error, edit func(*change) ([]byte, error)) error {
	cfg, err := env.LoadNetworkConfig()
	if err != nil {
		return err
	}
	key, err := hostcmd.PolicyKey(cfg, adminKey)
	if err != nil {
		return err
	}
	p, err := beginChange(ctx, env, cfg)
	if err != nil {
		return err
	}
	text, err := edit(p)
	if err != nil {
		return err
	}
	if text == nil {
		env.Note("nothing to change")
		return nil
	}
	if err := p.set(text); err != nil {
		return err
	}
	if check != nil {
		if err := check(ctx, p); err != nil {
			return err
		}
	}
	return putInForce(ctx, env, cfg, key, p)
}

func beginChange(ctx context.Context, env *cli.Env, cfg config.Config) (p *change, err error) {
	p = &change{}
	p.network, p.admins, err = cfg.Trust()
	if err != nil {
		return nil, err
	}
	p.now, err = env.Policy(ctx)
	if err == nil {
		p.last = p.now.Signed
	}
	if api.CodeOf(err) != api.CodeNoPolicy {
		return p, err
	}
	r, err := cli.Ask(ctx, env, env.Agent().Policy.Log, &apiv1.LogRequest{}) // the highest is the first
	if err == nil && len(r.GetTexts()) > 0 {
		p.last, err = acl.ParseSigned(r.GetTexts()[0].GetSigned())
	}
	return p, err
}

// set takes the new text. It gets the network, and the next serial unless it has a higher one.
func (p *change) set(text []byte) error {
	file, err := acl.Parse(text)
	if err != nil {
		return err
	}
	next := uint64(1)
	if p.last != nil {
		next = p.last.Serial + 1
	}
	p.text, p.after = acl.SetHeader(text, p.network, max(file.Serial, next)), acl.CompileFile(p.network, file)
	if p.now != nil {
		p.before = acl.CompileFile(p.network, p.now.File)
	}
	return nil
}

// keepFormer adds the keys that the text before names and this one does not.
func (p *change) keepFormer(text []byte) ([]byte, error) {
	if p.last == nil {
		return text, nil
	}
	return acl.KeepFormer(text, p.last.File)
}

// putInForce signs the text. It fails if another text replaced the one that the change started from: its changes would be undone.
func putInForce(ctx context.Context, env *cli.Env, cfg config.Config, key ed25519.PrivateKey, p *change) error {
	if env.Stdin.IsTerminal() { // a question may have waited for its answer
		now, err := env.Policy(ctx)
		if err != nil && api.CodeOf(err) != api.CodeNoPolicy {
			return err
		}
		if now != nil && (p.now == nil || now.Hash != p.now.Hash) {
			return api.Errorf(api.CodePrecondition, "the policy was changed meanwhile: serial %d is in force now", now.Serial).
				WithHint("run this command again to start from the new policy")
		}
	}
	signed := acl.Sign(p.text, p.network, key)
	r, err := cli.Ask(ctx, env, env.Agent().Policy.Apply, &apiv1.ApplyRequest{Signed: signed})
	if err != nil {
		return err
	}
	if err := userfile.Write(cfg.PolicyFile(), signed, 0o644); err != nil {
		env.Note("the policy is in force, but the copy beside the configuration could not be written: %v", err)
	}
	env.Show(map[string]any{"serial": r.GetSerial(), "hash": r.GetHash()}, func() { env.Note("policy with serial %d is in force here", r.GetSerial()) })
	return nil
}

// findKey returns the key that a word means.
func findKey(p *cli.Policy, word string) (record.PublicKey, error) {
	key, err := p.All.Find(word)
	if err != nil {
		return key, cli.Usagef("%v", err).WithHint("`syncagent hosts` lists the hosts; you can also use a peer ID")
	}
	return key, nil
}

// textToEdit returns the text in force for a change of one host. A host that came by an invitation has lines of its own in it, so that it
// stays what it is.
func textToEdit(p *cli.Policy, word string) (text []byte, key record.PublicKey, err error) {
	key, err = findKey(p, word)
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
