package kv

import (
	"context"

	"syncagent/agent/server/access"
	"syncagent/internal/record"
)

// The agent signs the writes of a caller that it knows by a name in a certificate, and those of programs that have a key and do not sign.

// signsFor returns the key in the caller's certificate if the caller could take it for an identity key, but the policy does not know it.
func (s *Service) signsFor(ctx context.Context) string {
	key, _ := access.CallerOf(ctx).ByName()
	p := s.Store.Policy()
	if key == nil || p == nil || p.Known(*key) {
		return ""
	}
	return key.String()
}

// UntilStored returns the context in which the store makes a caller's write. The store may finish a write whose context has ended, so
// a caller that hangs up would otherwise be missing in the log.
func UntilStored(ctx context.Context) context.Context {
	if access.CallerOf(ctx).ByCertificate() {
		return context.WithoutCancel(ctx)
	}
	return ctx
}

// LogWrite logs a stored write if its caller has come over TLS. The history has only the agent as its author.
func (s *Service) LogWrite(ctx context.Context, v record.Version) {
	c := access.CallerOf(ctx)
	if c.ByCertificate() {
		s.Log.Info("signed a write for a client", "caller", c.Name, "version", v.String())
	}
}
