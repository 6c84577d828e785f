package services

import (
	"cmp"
	"context"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/inforce"
	"syncagent/internal/unary"
)

// shortTimeout is how long a request to the agent may take by default.
const shortTimeout = 30 * time.Second

// Env is what this package needs from the program that runs it.
type Env struct {
	Agent *client.Client
	Log   Logger

	ConfigFile string        // as the user has named it; empty: the default locations
	Socket     string        // of Agent, for the commands that the follower starts; empty: the one in the configuration
	Timeout    time.Duration // as the user has set it; 0: the default of each request
	Poll       time.Duration // passed to the mirror of Follow as mirrors.Setup.Poll; simulations set it
}

// Logger takes messages for the operator.
type Logger interface {
	Note(format string, args ...any)
	Warn(format string, args ...any)
}

// withTimeout limits ctx to the time of one request.
func (env *Env) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, cmp.Or(env.Timeout, shortTimeout))
}

// ask makes one request to the agent.
func ask[Q, A any](ctx context.Context, env *Env, call func(context.Context, *connect.Request[Q]) (*connect.Response[A], error), request *Q) (*A, error) {
	return unary.Call(ctx, cmp.Or(env.Timeout, shortTimeout), call, request)
}

// policy returns the policy in force, with the rights at these paths.
func (env *Env) policy(ctx context.Context, paths ...string) (*inforce.Policy, error) {
	show := func(ctx context.Context, r *apiv1.ShowRequest) (*apiv1.ShowResponse, error) {
		return ask(ctx, env, env.Agent.Policy.Show, r)
	}
	return inforce.Ask(ctx, show, &apiv1.ShowRequest{Paths: paths})
}
