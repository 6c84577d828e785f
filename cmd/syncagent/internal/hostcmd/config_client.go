//go:build !linux || client

package hostcmd

import (
	"context"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// FindNetwork returns the network of the agent.
func FindNetwork(ctx context.Context, env *cli.Env) (*Network, error) {
	n := askAgent(ctx, env)
	return n, n.noAgent
}

// configuredID fails: a client knows no agent but the one that does not answer.
func configuredID(_ *cli.Env, why error) (*apiv1.IDResponse, error) { return nil, why }
