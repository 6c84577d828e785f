//go:build !linux || client

package signing

import (
	"context"

	"syncagent/cmd/syncagent/internal/cli"
)

// FindNetwork returns the network of the agent.
func FindNetwork(ctx context.Context, env *cli.Env) (*Network, error) {
	n := askAgent(ctx, env)
	return n, n.noAgent
}
