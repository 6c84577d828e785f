package cli

import (
	"context"
	"errors"

	apiv1 "syncagent/agent/api/v1"
)

var errEnough = errors.New("the gaps come first")

// Awaited returns which values at or below a prefix have not arrived. With paths, only these count. It returns nil if the agent cannot
// tell: it is of an earlier release, or the command's own calls will fail, too.
func (env *Env) Awaited(ctx context.Context, prefix string, paths ...string) *apiv1.Gaps {
	return env.Gaps(ctx, &apiv1.ListRequest{Prefix: prefix, Paths: paths, Check: apiv1.Check_CHECK_ARRIVED})
}

// Gaps is Awaited for any list with a check.
func (env *Env) Gaps(ctx context.Context, r *apiv1.ListRequest) (lacks *apiv1.Gaps) {
	ctx, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	_, _ = env.Agent().CheckedEntries(ctx, r, func(gaps *apiv1.Gaps) error {
		lacks = gaps
		return errEnough
	}, func(*apiv1.Entry) error { return errEnough })
	return lacks
}
