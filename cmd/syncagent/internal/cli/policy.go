package cli

import (
	"context"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/internal/text/printable"
)

// Policy is the policy in force on the agent, with what the agent decides by it.
type Policy = inforce.Policy

// Policy returns the policy in force, with the rights at these paths. If there is none, the error of the agent says so.
func (env *Env) Policy(ctx context.Context, paths ...string) (*Policy, error) {
	return env.AskPolicy(ctx, &apiv1.ShowRequest{Paths: paths})
}

// AskPolicy is Policy for any request.
func (env *Env) AskPolicy(ctx context.Context, request *apiv1.ShowRequest) (*Policy, error) {
	return inforce.Ask(ctx, env.ShowPolicy, request)
}

// ShowPolicy is the inforce.Show of the agent.
func (env *Env) ShowPolicy(ctx context.Context, r *apiv1.ShowRequest) (*apiv1.ShowResponse, error) {
	return Ask(ctx, env, env.Agent().Policy.Show, r)
}

// NeedsRead adds the missing rule to the error of a preview that may not read what it compares.
func NeedsRead(err error, prefix string) error { return inforce.NeedsRead(err, prefix) }

// Listed returns a message with lines of a policy, or names of hosts, below it.
func Listed(what string, lines []string) string { return printable.Listed(what, lines) }
