package source

import (
	"context"

	"syncagent/agent/api"
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

// This file tells a read that the policy forbids from other refusals. The policy is the signed list of who may read and write which
// paths. Mirrors and templates treat its denial as a loss of read permission, and any other refusal as a failure to retry.

// policyDenialError wraps an error of the API, keeps its text, and also matches mirror.ErrDenied.
type policyDenialError struct{ error }

func (d policyDenialError) Unwrap() []error { return []error{d.error, mirror.ErrDenied} }

// markDenial returns the error of a read of path, wrapped in policyDenialError if the policy is its cause.
//
// It has to ask the agent, because a refused certificate and the agent's own limits for its callers (local_rules) give the same error
// code as the policy. An agent of an earlier release cannot answer that, so its denials stay plain failures. Inside the agent no read
// is denied: a forbidden path is absent.
func (s Source) markDenial(ctx context.Context, path string, err error) error {
	if s.Client == nil || codeOf(err) != api.CodeDenied {
		return err
	}
	answers, _ := s.Client.Known(ctx, knownRequest(map[string]record.Version{path: {}})) // if this fails too, err stays a plain failure
	if len(answers) == 1 && answers[0].GetDeniedByPolicy() {
		return policyDenialError{err}
	}
	return err
}
