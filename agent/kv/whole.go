package kv

import (
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// choice is what a caller demands that can ask another agent.
type choice struct {
	whole   string // the value of api.WholeHeader
	refused func() // tells the caller to ask another agent
}

type choiceKey struct{}

// WithWhole returns the context for a request with a value of api.WholeHeader. The service calls refused before it fails the request
// for a reason that another agent may not have.
func WithWhole(ctx context.Context, value string, refused func()) context.Context {
	return context.WithValue(ctx, choiceKey{}, choice{value, refused})
}

// choiceOf returns false if the caller has no other agent to ask, or has the rights of this one.
func choiceOf(ctx context.Context) (choice, bool) {
	c, ok := ctx.Value(choiceKey{}).(choice)
	return c, ok && !access.CallerOf(ctx).Unrestricted()
}

// SendOn tells the caller of a failing request to ask another agent, if it has one. The request must have stored nothing.
func SendOn(ctx context.Context) {
	if c, ok := ctx.Value(choiceKey{}).(choice); ok {
		c.refused()
	}
}

// sendOnForRights is SendOn for a right that this agent lacks. A caller that acts as the agent lacks it, too.
func sendOnForRights(ctx context.Context) {
	if c, chooses := choiceOf(ctx); chooses {
		c.refused()
	}
}

// NoMember returns the error of an agent that exchanges no writes with other hosts.
func NoMember(code api.Code) error {
	return api.Errorf(code, "the agent is not a member of the network, so it exchanges no writes with other hosts").
		WithHint("use another agent; syncagent status on this one says why it is not a member")
}

// checkMember refuses a write that would reach no other host, if its caller can ask another agent.
func (s *Service) checkMember(ctx context.Context) error {
	c, chooses := ctx.Value(choiceKey{}).(choice)
	if p := s.Store.Policy(); !chooses || p == nil || p.Member(s.Self) {
		return nil
	}
	c.refused()
	return NoMember(api.CodeDenied)
}

// checkRelays is checkMember for a signed write. A retired or revoked agent refuses that to every caller: it can never pass it on.
func (s *Service) checkRelays(ctx context.Context) error {
	if p := s.Store.Policy(); p.Known(s.Self) && !p.Live(s.Self) {
		SendOn(ctx)
		return NoMember(api.CodeDenied)
	}
	return s.checkMember(ctx)
}

// checkKnowsModes sends a signing client on if it may read a path and this agent may not. Its put would drop the mode, and so could make
// a private file public. A client that finds no better agent comes back with api.WholeValues.
func (s *Service) checkKnowsModes(ctx context.Context, r *apiv1.ClockRequest) error {
	c, _ := ctx.Value(choiceKey{}).(choice)
	if c.whole != api.WholeRights {
		return nil
	}
	author, err := record.ParsePublicKey(r.GetPermit().GetAuthor())
	if err != nil {
		return err
	}
	p := s.Store.Policy()
	for _, path := range r.GetPaths() {
		if p.MayReadPath(author, path) && !p.MayReadPath(s.Self, path) {
			c.refused()
			return api.Errorf(api.CodeReadsLess, "write %s: the agent may not read its mode", path).WithHint("%s", api.CodeReadsLess.Hint())
		}
	}
	return nil
}

// checkStillWhole is checkWhole for a running watch, which would report all that this agent may no longer read as deleted.
func (s *Service) checkStillWhole(ctx context.Context, prefixes []string) error {
	c, chooses := ctx.Value(choiceKey{}).(choice)
	if !chooses {
		return nil
	}
	snap, err := s.Store.Snapshot()
	if err != nil {
		return err
	}
	defer snap.Close()
	p := s.Store.Policy()
	if c.whole == api.WholeRights && !p.Member(s.Self) {
		c.refused()
		return NoMember(api.CodeReadsLess)
	}
	for _, prefix := range prefixes {
		if err := s.checkWhole(ctx, newReading(snap, prefix, access.CallerOf(ctx), p), p); err != nil {
			return err
		}
	}
	return nil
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
		found, err := b.Snapshot.Gaps(ctx, crdtstore.GapQuery{Prefixes: beyond})
		if err != nil || found.NotReadable == 0 {
			return err
		}
	}
	c.refused()
	return api.Errorf(api.CodeReadsLess, "read %s: the agent may read less of it than the client", b.Prefix).
		WithHint("%s", api.CodeReadsLess.Hint())
}
