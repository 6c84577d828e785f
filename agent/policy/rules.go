package policy

import (
	"context"
	"strings"

	"syncagent/acl"
)

// AddRules is the edit that appends rules. They must not break the tests of the policy.
type AddRules []string

func (rules AddRules) text(ctx context.Context, p *change) ([]byte, error) {
	if p.now == nil {
		return nil, Missing()
	}
	text := append(acl.Unsigned(p.now.Text), strings.Join(rules, "\n")+"\n"...)
	_, err := CheckDraft(ctx, p.agent, "the policy with "+strings.Join(rules, ", "), text)
	return text, err
}

// Rules only allow, so new ones take nothing away.
func (AddRules) guard(context.Context, *change) error { return nil }
