package source

import (
	"context"
	"fmt"

	"syncagent/agent/api"
	"syncagent/agent/kv"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// This file tells a read that the policy forbids from other refusals. The policy is the signed list of who may read and write which
// paths. Mirrors and templates treat its denial as a loss of read permission, and any other refusal as a failure to retry.

// policyDenialError wraps an error of the API, keeps its text, and also matches mirror.ErrDenied.
type policyDenialError struct{ error }

func (d policyDenialError) Unwrap() []error { return []error{d.error, mirror.ErrDenied} }

// markDenial returns the error of a read of path, wrapped in policyDenialError if the policy is its cause.
//
// It has to ask the agent, because a refused certificate and the agent's own limits for its callers (local_rules) give the same error
// code as the policy. Inside the agent no call is denied: a forbidden path is absent, and WithRights makes up for that.
func (s Source) markDenial(ctx context.Context, path string, err error) error {
	if s.Client == nil || kv.CodeOf(err) != api.CodeDenied {
		return err
	}
	answers, _ := s.Client.Known(ctx, knownRequest(map[string]record.Version{path: {}})) // if this fails too, err stays a plain failure
	if len(answers) == 1 && answers[0].GetDeniedByPolicy() {
		return policyDenialError{err}
	}
	return err
}

// WithRights returns a copy of a Source from InAgent that denies a template what the API would deny it. Otherwise a missing rule would
// look like an empty list, and the template would write that into its file.
func WithRights(s Source, mayRead func(path string) bool) Source {
	s.mayRead = mayRead
	return s
}

// withDenials returns the reader of a rendering in the agent.
func (s Source) withDenials(r template.Reader) template.Reader {
	if s.mayRead == nil {
		return r
	}
	return denyingReader{r, s.mayRead}
}

// denyingReader turns the absence of what the host may not read into an error.
type denyingReader struct {
	store   template.Reader
	mayRead func(path string) bool
}

// Get implements template.Reader.
func (r denyingReader) Get(path string) (template.Value, bool, error) {
	v, there, err := r.store.Get(path)
	if there || err != nil {
		return v, there, err
	}
	return v, false, r.check(path)
}

// List implements template.Reader. As in the API, a host may list the whole store, and a prefix below which it sees any value: its rights
// may begin further down.
func (r denyingReader) List(prefix string, texts bool, fn func(template.Value) error) error {
	empty := true
	err := r.store.List(prefix, texts, func(v template.Value) error {
		empty = false
		return fn(v)
	})
	if err != nil || !empty || prefix == "/" {
		return err
	}
	return r.check(prefix)
}

func (r denyingReader) check(path string) error {
	if r.mayRead(path) {
		return nil
	}
	return fmt.Errorf("%w to this host: add a rule that lets it read the path, with syncagent acl edit", mirror.ErrDenied)
}
