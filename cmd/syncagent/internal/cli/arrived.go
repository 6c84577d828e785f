package cli

import (
	"context"
	"errors"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

var errEnough = errors.New("the gaps come first")

// NotArrived returns an error if paths at or below a prefix show nothing because their values have not arrived. With paths, only these
// count. It returns nil if the agent cannot be asked: the command's own calls report that.
func (env *Env) NotArrived(ctx context.Context, prefix string, paths ...string) (missing error) {
	ctx, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	r := &apiv1.ListRequest{Prefix: prefix, Paths: paths, Names: len(paths) == 0, Check: apiv1.Check_CHECK_ARRIVED}
	_, _ = env.Agent().CheckedEntries(ctx, r, func(gaps *apiv1.Gaps) error {
		missing = api.NotArrivedError(prefix, gaps.GetNotArrived())
		return errEnough
	}, func(*apiv1.Entry) error { return errEnough })
	return missing
}
