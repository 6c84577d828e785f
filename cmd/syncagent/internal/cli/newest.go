package cli

import (
	"context"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

// Newest returns the entry of a path without its value, or nil if the path has none. Unlike a plain read, it fails if the agent shows
// an older version because the newest has not arrived.
func (env *Env) Newest(ctx context.Context, path string) (*apiv1.Entry, error) {
	awaited := env.Awaited(ctx, path, path)
	if err := api.NotArrivedError(path, awaited.GetNotArrived()+awaited.GetOutdated()); err != nil {
		return nil, err
	}
	r, err := Ask(ctx, env, env.Agent().KV.Get, &apiv1.GetRequest{Path: path, WithoutValue: true})
	if api.CodeOf(err) == api.CodeNotFound {
		return nil, nil
	}
	return r.GetEntry(), err
}
