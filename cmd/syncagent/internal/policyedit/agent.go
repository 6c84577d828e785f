package policyedit

import (
	"cmp"
	"context"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
)

// agent is the policy.Agent of a command.
type agent struct{ env *cli.Env }

func (a agent) ShowPolicy(ctx context.Context, r *apiv1.ShowRequest) (*apiv1.ShowResponse, error) {
	return a.env.ShowPolicy(ctx, r)
}

func (a agent) Log(ctx context.Context) ([]policy.LoggedText, error) {
	r, err := cli.Ask(ctx, a.env, a.env.Agent().Policy.Log, &apiv1.LogRequest{})
	if err != nil {
		return nil, err
	}
	return policy.ParseLog(r)
}

func (a agent) Preview(ctx context.Context, r *apiv1.PreviewRequest, each func(*apiv1.PreviewResponse) error) error {
	return cli.Receive(ctx, a.env, a.env.Agent().Policy.Preview, r, each)
}

func (a agent) Written(ctx context.Context, request *apiv1.WrittenRequest) (written []*apiv1.WrittenEntry, err error) {
	err = cli.Receive(ctx, a.env, a.env.Agent().Policy.Written, request, func(r *apiv1.WrittenResponse) error {
		written = append(written, r.GetEntries()...)
		return nil
	})
	return written, err
}

func (a agent) Hosts(ctx context.Context, request *apiv1.HostsRequest) ([]*apiv1.Host, error) {
	r, err := cli.Ask(ctx, a.env, a.env.Agent().Fleet.Hosts, request)
	return r.GetHosts(), err
}

func (a agent) Status(ctx context.Context) (*apiv1.StatusResponse, error) {
	return cli.Ask(ctx, a.env, a.env.Agent().Agent.Status, &apiv1.StatusRequest{})
}

func (a agent) CatchUp(ctx context.Context, except []string) (ahead []string, err error) {
	heard := func(m member, own *apiv1.HostReport) bool {
		return slices.Contains(except, m.GetPeerId()) || !m.mayBeAhead(own)
	}
	open, confirmed, err := awaitMembers(ctx, a.env, heard, whileReached)
	if confirmed > len(except) { // a stopped host has handed its writes over
		open = withoutStopped(open)
	}
	return namesOf(open), err
}

func (a agent) Services(log services.Logger) *services.Env {
	env := a.env.Services()
	env.Log = log
	return env
}

func (a agent) WithTimeout(ctx context.Context, usual time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, cmp.Or(a.env.Timeout, usual))
}
