package changelog

import (
	"context"
	"slices"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/acl"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
)

// Hosts asks the other hosts. It is a fleet.Querier.
type Hosts interface {
	Wait(context.Context, *connect.Request[apiv1.WaitRequest]) (*connect.Response[apiv1.WaitResponse], error)
	WithPolicy(ctx context.Context, patience time.Duration) (has map[string]bool)
}

const (
	patience    = time.Second     // for a host that is connected, and is still working or does not answer
	allResults  = 4 * time.Second // for all changes together
	askedAtOnce = 20              // changes
)

// Results returns the result of each change, or nil for one that is not current, or about which the hosts could not be asked in time.
// The context has the caller.
func Results(ctx context.Context, hosts Hosts, policy *acl.Policy, changes []*Change) []*apiv1.ChangeResult {
	ctx, cancel := context.WithTimeout(ctx, allResults)
	defer cancel()
	results := make([]*apiv1.ChangeResult, len(changes))
	var all errgroup.Group
	all.SetLimit(askedAtOnce)
	for i, c := range changes {
		all.Go(func() error { results[i] = c.result(ctx, hosts, policy); return nil })
	}
	_ = all.Wait() // none fails
	return results
}

func (c *Change) result(ctx context.Context, hosts Hosts, policy *acl.Policy) *apiv1.ChangeResult {
	var paths, versions []string
	for _, p := range c.paths {
		if p.Current && !c.own {
			paths, versions = append(paths, p.Path), append(versions, p.Version.String())
		}
	}
	t := tally{live: map[string]bool{}}
	if c.isInForce(policy) {
		t.live = hosts.WithPolicy(ctx, patience)
	}
	for from := 0; from < len(paths); from += record.MaxSlots {
		to := min(from+record.MaxSlots, len(paths))
		answer, err := hosts.Wait(ctx, connect.NewRequest(&apiv1.WaitRequest{
			Paths: paths[from:to], Versions: versions[from:to], Stage: apiv1.Stage_STAGE_TRIGGERED, Connected: true, Timeout: durationpb.New(patience),
		}))
		if err != nil || ctx.Err() != nil {
			return nil
		}
		t.add(answer.Msg)
	}
	return t.result()
}

// tally joins the answers about the parts of a change.
type tally struct {
	live    map[string]bool // by the names of the hosts: it has all parts so far
	refused []string
}

func (t *tally) add(answer *apiv1.WaitResponse) {
	for _, name := range answer.GetUnreached() {
		t.live[name] = false
	}
	for _, h := range answer.GetHosts() {
		stored := h.GetStage() >= apiv1.Stage_STAGE_STORED
		done := h.GetStage() == apiv1.Stage_STAGE_TRIGGERED || (stored && h.GetUnmirrored())
		soFar, known := t.live[h.GetName()]
		t.live[h.GetName()] = done && (soFar || !known)
		switch reason := reasons.Of(h.GetReason()); {
		case done || !stored:
		case reason.Kind == holdup.Failed && !reason.Held: // a mirror that is switched off has judged nothing
			t.refused = append(t.refused, h.GetName())
		case reason.StoppedBy() != "":
			t.refused = append(t.refused, reason.StoppedBy())
		}
	}
}

func (t *tally) result() *apiv1.ChangeResult {
	if len(t.live) == 0 {
		return nil
	}
	slices.Sort(t.refused)
	r := &apiv1.ChangeResult{Hosts: int32(len(t.live)), RefusedBy: slices.Compact(t.refused)}
	for _, live := range t.live {
		if live {
			r.Live++
		}
	}
	return r
}
