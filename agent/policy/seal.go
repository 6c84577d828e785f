package policy

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/text/printable"
)

// Sealed is a text that only lacks its signatures.
type Sealed struct {
	Text     []byte
	Findings []Finding     // to show before it is signed
	Open     []*acl.Signed // the forks that it does not merge
}

// Seal adds the parent and the edition to the text of a plan, once the admin has confirmed it. It fails with CodePrecondition if a first
// policy has come meanwhile. In any other case, the agent compares the parent. The findings are valid even with an error.
func (plan *Plan) Seal(ctx context.Context) (Sealed, error) {
	switch {
	case plan.Refusal != nil:
		return Sealed{}, plan.Refusal
	case plan.Text == nil || plan.change.mode != toSign:
		return Sealed{}, errors.New("the plan has no text to sign")
	}
	p := *plan.change
	p.Report = &Report{}
	text, open, err := p.withParent(ctx)
	if err == nil && p.now == nil {
		err = p.checkStillFirst(ctx)
	}
	if err != nil {
		return Sealed{Findings: p.Findings}, err
	}
	return Sealed{p.withEdition(text), p.Findings, open}, nil
}

// checkStillFirst fails if a policy is in force. The agent cannot check a text without a parent, and a question may have waited long.
func (p *change) checkStillFirst(ctx context.Context) error {
	now, err := askPolicy(ctx, p.agent)
	switch {
	case api.CodeOf(err) == api.CodeNoPolicy:
		return nil
	case err != nil:
		return err
	}
	return api.Errorf(api.CodePrecondition, "the policy was changed meanwhile: serial %d is in force now", now.Serial).
		WithHint("run this command again to start from the new policy")
}

// withParent returns the text to sign, and the forks that it leaves open.
func (p *change) withParent(ctx context.Context) (text []byte, open []*acl.Signed, err error) {
	if p.now == nil || p.goesBack() {
		text, open = p.withoutParent()
		return text, open, nil
	}
	var merged []*acl.Signed
	for _, fork := range p.forks {
		ends, err := p.merges(ctx, fork)
		if err != nil {
			return nil, nil, err
		}
		if ends {
			merged = append(merged, fork)
		} else {
			open = append(open, fork)
		}
	}
	if p.now.File.Lineage() == nil { // whatever follows a text without a parent replaces its twins
		merged, open = p.forks, nil
	}
	void := p.untrusted
	if p.merge == mergeAll {
		merged, void = slices.Concat(merged, void), nil
	}
	return acl.SetLineage(p.text, acl.NextLineage(p.now.Signed, p.serial, p.now.Branch, merged, slices.Concat(open, void))), open, nil
}

// withoutParent is withParent for a text that replaces any policy. Its history has only the texts whose lines the command has taken or
// listed, so a fork on another host still raises an alarm there.
func (p *change) withoutParent() (text []byte, open []*acl.Signed) {
	for _, fork := range p.forks {
		if p.goesBack() && p.admins.Signed(fork) && !p.now.Descends(fork) {
			open = append(open, fork)
		}
	}
	seen := slices.DeleteFunc(slices.Concat(p.untrusted, p.others), func(t *acl.Signed) bool { return t.Serial >= p.serial || slices.Contains(open, t) })
	if len(seen) == 0 {
		return p.text, open
	}
	return acl.SetLineage(p.text, acl.FreshLineage(p.serial, rand.Text(), seen, open)), open
}

// merges reports whether the change ends a fork, and says which changes of the fork it lacks.
func (p *change) merges(ctx context.Context, fork *acl.Signed) (bool, error) {
	replaced := p.handsOver() && !p.admins.Signed(fork) // the last chance to name what the fork has
	if p.merge == mergeNone && !replaced {
		return false, nil
	}
	log, err := p.agent.Log(ctx)
	if err != nil {
		return false, err
	}
	missing := MissingChanges(p.next, p.now.Signed, fork, log)
	if len(missing) > 0 {
		p.warn("%s", printable.Listed("this lacks changes of "+NameOf(fork), missing))
	}
	return len(missing) == 0 || p.merge == mergeAll || replaced, nil
}
