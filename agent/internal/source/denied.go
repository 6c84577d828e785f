package source

import (
	"context"

	"syncagent/agent/api"
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

// policyDenialError is an error of the API that also is a mirror.ErrDenied.
type policyDenialError struct{ error }

func (d policyDenialError) Unwrap() []error { return []error{d.error, mirror.ErrDenied} }

// markDenial marks the error of a read if the policy is its cause. The code alone does not tell: local_rules and a refused certificate
// have the same one. An agent of an earlier release cannot say it, so its denials are plain failures.
func (s Source) markDenial(ctx context.Context, path string, err error) error {
	if s.Client == nil || codeOf(err) != api.CodeDenied {
		return err
	}
	answers, _ := s.Client.Known(ctx, knownRequest(map[string]record.Version{path: {}})) // without an answer, the read has just failed
	if len(answers) == 1 && answers[0].GetDeniedByPolicy() {
		return policyDenialError{err}
	}
	return err
}
