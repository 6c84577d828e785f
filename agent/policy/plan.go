package policy

import (
	"context"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
)

// Signer says who is to sign a change.
type Signer struct {
	Network record.NetworkID
	Admins  acl.Admins       // after the change
	Key     record.PublicKey // zero: assume the admin who has signed the policy in force
}

// Base is what a change starts from: the policy in force, and the texts beside it.
type Base struct {
	agent   Agent
	network record.NetworkID
	admins  acl.Admins
	signer  record.PublicKey
	now     *inforce.Policy // nil: none is in force, which only a whole text may change

	serial    uint64        // the lowest that the new text may have
	others    []*acl.Signed // trusted texts with lines that must survive
	forks     []*acl.Signed // those of others that are not merged
	untrusted []*acl.Signed // they may be a thief's: their lines are listed, never taken
}

// Load asks the agent for what a change starts from.
func Load(ctx context.Context, agent Agent, signer Signer) (*Base, error) {
	b := &Base{agent: agent, network: signer.Network, admins: signer.Admins, signer: signer.Key}
	now, err := askPolicy(ctx, agent)
	switch {
	case api.CodeOf(err) == api.CodeNoPolicy:
		return b, b.startWithoutPolicy(ctx)
	case err != nil:
		return nil, err
	}
	b.startFrom(now)
	if b.signer.IsZero() {
		b.signer, _ = now.SignedBy(b.network, b.admins.Keys())
	}
	return b, nil
}

func (b *Base) startFrom(now *inforce.Policy) {
	b.now, b.serial, b.others, b.untrusted = now, now.Serial+1, now.Others, now.Untrusted
	b.forks = acl.Forks(now.Signed, now.Others)
}

func (b *Base) startWithoutPolicy(ctx context.Context) error {
	log, err := b.agent.Log(ctx)
	b.serial = 1
	for _, t := range log {
		b.untrusted = append(b.untrusted, t.Signed)
		if t.Serial < acl.MaxLead { // other hosts may still have that text in force
			b.serial = max(b.serial, t.Serial+1)
		}
	}
	return err
}

// InForce returns the signed text in force, or nil. The caller must make sure that an admin has signed it.
func (b *Base) InForce() *acl.Signed {
	if b.now == nil {
		return nil
	}
	return b.now.Signed
}

// An Edit is a change that an admin asks for. The edits are File, Revert, Admit, Invite, Retire, Revoke, Handover and AddRules.
type Edit interface {
	// text returns the new text, or nil if there is nothing to do.
	text(context.Context, *change) ([]byte, error)
	// guard checks what the text takes away, and returns the refusal. It may add lines to the text.
	guard(context.Context, *change) error
}

// OnLoss says what happens to the values and deletes that a new text would void.
type OnLoss int

// The choices of OnLoss. The last two are the flags of the same name.
const (
	Refuse OnLoss = iota
	Keep
	Drop
)

// Plan is a change that has passed through its guards.
type Plan struct {
	Report

	Text    []byte // unsigned and without a parent; nil: there is nothing to sign
	Repeats bool   // Text is nil because it would say the same as the text in force
	Refusal error  // why the text must not be signed: a guard has refused it, as with ErrVoids, or could not run

	change *change
}

// Plan makes the text of an edit, and runs its guards. An error means that the edit has led to no text, as with an outdated file.
// A text that a guard refuses is no error: see Refusal.
func (b *Base) Plan(ctx context.Context, edit Edit) (*Plan, error) {
	plan, err := b.plan(ctx, edit, toSign)
	if err != nil || b.now == nil {
		return plan, err
	}
	if p := plan.change; plan.Text == nil || p.repeats() || !p.alreadyOut.IsZero() {
		p.noteRemaining(ctx)
	}
	return plan, nil
}

// DryRun is Plan for a text that is not to be signed. It also refuses a text whose losses the agent cannot tell.
func (b *Base) DryRun(ctx context.Context, edit Edit) (*Plan, error) {
	return b.plan(ctx, edit, dryRun)
}

func (b *Base) plan(ctx context.Context, edit Edit, m mode) (*Plan, error) {
	plan := &Plan{}
	p := &change{Base: *b, Report: &plan.Report, mode: m}
	plan.change = p

	text, err := edit.text(ctx, p)
	if err == nil && text != nil {
		err = p.adopt(ctx, text)
	}
	if err != nil || text == nil {
		return plan, err
	}
	plan.Refusal = edit.guard(ctx, p)
	p.Findings = append(p.Findings, p.takeCautions()...) // no question has taken them
	if err := p.markKept(); err != nil {
		return plan, err
	}
	if err := p.keepNames(); err != nil {
		return plan, err
	}
	plan.Repeats = p.mayRepeat && p.repeats()
	if !plan.Repeats {
		plan.Text = p.text
	}
	return plan, nil
}

// adopt takes the text of an edit, and reports what any new text may bring with it.
func (p *change) adopt(ctx context.Context, text []byte) error {
	if err := p.set(text); err != nil {
		return err
	}
	if err := p.listForeignLines(ctx); err != nil {
		return err
	}
	p.warnOfInheritedRules(ctx)
	p.noteAdminsPutOut()
	return nil
}

// Missing returns the error for a command that needs a policy in force, if there is none.
func Missing() error {
	return api.Errorf(api.CodeNoPolicy, "no policy yet").WithHint("%s", api.CodeNoPolicy.Hint())
}

// usagef returns the error for an edit that makes no sense.
func usagef(format string, args ...any) *api.Error { return api.Errorf("usage", format, args...) }
