package services

import (
	"context"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// This file asks the hosts what their services really use, which the services file does not say.

// NotFollowing returns the peer IDs of the hosts that say that they do not follow the services file. If the agent cannot ask them, there
// are none.
func NotFollowing(ctx context.Context, env *Env) map[string]bool {
	answer, _ := ask(ctx, env, env.Agent.KV.Rollout, &apiv1.RolloutRequest{Path: api.ServicesPrefix})
	apart := map[string]bool{}
	for _, h := range answer.GetHosts() {
		apart[h.GetPeerId()] = h.GetUnmirrored()
	}
	return apart
}

// ValuesOutside returns paths below some prefixes that other prefixes do not cover, up to a limit, as far as the caller may read them.
func ValuesOutside(ctx context.Context, env *Env, prefixes, except []string, limit int) (paths []string, err error) {
	ctx, cancel := env.withTimeout(ctx)
	defer cancel()
	for _, prefix := range prefixes {
		for e, err := range env.Agent.List(ctx, prefix) {
			if err != nil || len(paths) == limit {
				return paths, err
			}
			if !record.AnyCovers(except, e.Path) {
				paths = append(paths, e.Path)
			}
		}
	}
	return paths, nil
}

// Uses has the values that hosts have said they use.
type Uses map[usedValue]bool

type usedValue struct{ host, kind, path string }

// Has reports whether a host uses a value in a service of the same kind as this one.
func (u Uses) Has(host record.PublicKey, like Outline, path string) bool {
	return u[usedValue{host.String(), like.kind, path}]
}

// usesPerQuestion is the limit of RolloutRequest.uses_of.
const usesPerQuestion = 500

// AskUses asks the hosts which of some values they use.
func AskUses(ctx context.Context, env *Env, paths []string) (Uses, error) {
	uses := Uses{}
	for asked := range slices.Chunk(paths, usesPerQuestion) {
		answer, err := ask(ctx, env, env.Agent.KV.Rollout, &apiv1.RolloutRequest{Path: "/", UsesOf: asked})
		if err != nil {
			return nil, err
		}
		for _, h := range answer.GetHosts() {
			for _, u := range h.GetUses().GetList() {
				uses.add(h.GetPeerId(), u, asked)
			}
		}
	}
	return uses, nil
}

func (u Uses) add(host string, use *apiv1.FileUse, asked []string) {
	kind := kindMirror
	if progress.Tests(use.GetTests()).Has(progress.TestTemplate) {
		kind = kindTemplate
	}
	for _, i := range use.GetPaths() {
		if int(i) < len(asked) {
			u[usedValue{host, kind, asked[i]}] = true
		}
	}
}
