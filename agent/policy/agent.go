package policy

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/agent/services"
)

// Agent answers the questions of a plan. None of its calls changes anything.
type Agent interface {
	// These are calls of the API, each with its time limit. Preview has none: it ends with its context.
	ShowPolicy(context.Context, *apiv1.ShowRequest) (*apiv1.ShowResponse, error)
	Log(context.Context) ([]LoggedText, error)
	Preview(ctx context.Context, request *apiv1.PreviewRequest, each func(*apiv1.PreviewResponse) error) error
	Written(context.Context, *apiv1.WrittenRequest) ([]*apiv1.WrittenEntry, error)
	Hosts(context.Context, *apiv1.HostsRequest) ([]*apiv1.Host, error)
	Status(context.Context) (*apiv1.StatusResponse, error)

	// CatchUp waits briefly for the writes of other members, except those with these peer IDs. It returns the names of the members whose
	// writes may still be missing.
	CatchUp(ctx context.Context, except []string) (ahead []string, err error)

	// Services returns the access to the published services, which sends its messages to log.
	Services(log services.Logger) *services.Env

	// WithTimeout limits ctx to the time that the user has set for a request, or else to the usual time.
	WithTimeout(ctx context.Context, usual time.Duration) (context.Context, context.CancelFunc)
}

// The usual time limits of a preview.
const (
	shortTimeout = 30 * time.Second // a revocation must not wait longer
	longTimeout  = 10 * time.Minute // to ask other hosts or list versions: that may be a million values, over a slow link
)

func askPolicy(ctx context.Context, agent Agent) (*inforce.Policy, error) {
	return inforce.Ask(ctx, agent.ShowPolicy, &apiv1.ShowRequest{})
}

// askDraft returns what the agent would decide by a text.
func (p *change) askDraft(ctx context.Context, text []byte) (*inforce.Policy, error) {
	return inforce.Ask(ctx, p.agent.ShowPolicy, &apiv1.ShowRequest{Draft: text})
}

// askKnownHosts returns the hosts without waiting for their reports. The host of the agent comes first.
func (p *change) askKnownHosts(ctx context.Context) ([]*apiv1.Host, error) {
	return p.agent.Hosts(ctx, &apiv1.HostsRequest{Timeout: durationpb.New(time.Millisecond)})
}
