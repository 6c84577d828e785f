//go:build linux && !client

package services

import (
	"context"
	"errors"

	"syncagent/agent/api"
	"syncagent/agent/services/unit"
)

// nameDenial adds to the failure of a service that this host may not read its values, if that is so. The verdict of the service does not
// tell that from other errors, whose texts stay on this host.
func (e culpritError) nameDenial(ctx context.Context, env *Env) {
	f, isFailure := errors.AsType[*failure](e.error)
	if isFailure && api.CodeOf(e.culprit.tryRead(ctx, env)) == api.CodeDenied {
		f.brief += ": the policy has no rule that lets this host read its values"
	}
}

// tryRead returns the error with which the service would begin to read.
func (d *Definition) tryRead(ctx context.Context, env *Env) (err error) {
	ctx, cancel := env.withTimeout(ctx)
	defer cancel()
	switch {
	case d.Kind == unit.Render:
		_, err = d.source(d.store(env)).Render(ctx)
	case !d.Publishes():
		for _, err := range env.Agent.ListAll(ctx, d.From) {
			return err
		}
	}
	return err
}
