package cli

import (
	"context"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
)

// Awaited returns which values at or below a prefix have not arrived. With paths, only these count. It returns nil if the agent cannot
// tell: then the command's own calls will fail, too.
func (env *Env) Awaited(ctx context.Context, prefix string, paths ...string) *apiv1.Gaps {
	return env.Gaps(ctx, &apiv1.ListRequest{Prefix: prefix, Paths: paths, Check: apiv1.Check_CHECK_ARRIVED})
}

// Gaps is Awaited for any list with a check.
func (env *Env) Gaps(ctx context.Context, r *apiv1.ListRequest) *apiv1.Gaps {
	ctx, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	return batch.Gaps(ctx, env.Agent(), r)
}

// CheckArrived returns an error unless the newest versions at and below a prefix are here, or those of some paths.
func (env *Env) CheckArrived(ctx context.Context, prefix string, paths ...string) error {
	awaited := env.Awaited(ctx, prefix, paths...)
	return api.AwaitedError(prefix, awaited, true)
}

// Newest returns the entry of a path without its value, or nil if the path has none. Unlike a plain read, it fails if the agent shows
// an older version because the newest has not arrived.
func (env *Env) Newest(ctx context.Context, path string) (*apiv1.Entry, error) {
	if err := env.CheckArrived(ctx, path, path); err != nil {
		return nil, err
	}
	r, err := Ask(ctx, env, env.Agent().KV.Get, &apiv1.GetRequest{Path: path, WithoutValue: true})
	if api.CodeOf(err) == api.CodeNotFound {
		return nil, nil
	}
	return r.GetEntry(), err
}
