package kv

import (
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
)

// choice is what a caller demands that can ask another agent.
type choice struct {
	whole   string // the value of api.WholeHeader
	refused func() // tells the caller to ask another agent
}

type choiceKey struct{}

// WithWhole returns the context for a request with a value of api.WholeHeader. The service calls refused before it fails the request
// because this agent may read less than the caller.
func WithWhole(ctx context.Context, value string, refused func()) context.Context {
	return context.WithValue(ctx, choiceKey{}, choice{value, refused})
}

// choiceOf returns false if the caller has no other agent to ask, or has the rights of this one.
func choiceOf(ctx context.Context) (choice, bool) {
	c, ok := ctx.Value(choiceKey{}).(choice)
	return c, ok && !access.CallerOf(ctx).Unrestricted()
}

// checkWhole refuses a caller that can ask another agent, if this one may read less of the prefix than the caller.
func (s *Service) checkWhole(ctx context.Context, b *Reading, p *acl.Policy) error {
	c, chooses := choiceOf(ctx)
	if !chooses {
		return nil
	}
	beyond := slices.DeleteFunc(b.readableParts(p), func(part string) bool { return p.MayReadPath(s.Self, part) })
	if len(beyond) == 0 {
		return nil
	}
	if c.whole == api.WholeValues {
		found, err := b.gaps(ctx, crdtstore.GapQuery{Prefixes: beyond})
		if err != nil || found.NotReadable == 0 {
			return err
		}
	}
	c.refused()
	return api.Errorf(api.CodeReadsLess, "read %s: the agent may read less of it than the client", b.Prefix).
		WithHint("%s", api.CodeReadsLess.Hint())
}
