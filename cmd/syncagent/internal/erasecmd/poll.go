package erasecmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
	"syncagent/internal/erasure"
	"syncagent/internal/pause"
)

// The wait between two rounds of questions doubles from firstPause to lastPause.
const firstPause, lastPause = 100 * time.Millisecond, time.Second

// poll asks all hosts about some items, in as many questions as these need. A host is done when it has confirmed each question.
type poll []*apiv1.ConfirmErasureRequest

func newPoll(items []erasure.Item, empty []record.Tag) (p poll) {
	for some := range slices.Chunk(items, erasure.MaxAsked) {
		question := &apiv1.ErasureQuestion{Items: erasure.AppendItems(nil, some)}
		for _, key := range empty {
			if slices.ContainsFunc(some, func(i erasure.Item) bool { return i.Path == key }) {
				question.Empty = append(question.Empty, key[:])
			}
		}
		p = append(p, &apiv1.ConfirmErasureRequest{Question: question})
	}
	return p
}

// answers is the result of one round.
type answers struct {
	hosts          []*apiv1.ErasureHost
	judgeOtherwise []string // names of the hosts that have a newer policy, or show a version that an item names singly
}

// once asks each question once, of the hosts that have not confirmed it.
func (p poll) once(ctx context.Context, env *cli.Env) (a answers, err error) {
	confirmed := map[string]int{}
	for _, request := range p {
		r, err := cli.Ask(ctx, env, env.Agent().Erasures.Confirm, request)
		if err != nil {
			return a, err
		}
		request.Skip = nil
		for _, h := range r.GetHosts() {
			id := h.GetPeerId()
			a.add(h)
			newer := slices.Contains(r.GetNewerPolicy(), id)
			if (newer || slices.Contains(r.GetShowsSingle(), id)) && !slices.Contains(a.judgeOtherwise, h.GetName()) {
				a.judgeOtherwise = append(a.judgeOtherwise, h.GetName())
			}
			if h.GetConfirmed() {
				confirmed[id]++
			}
			if h.GetConfirmed() && !newer {
				request.Skip = append(request.Skip, id)
			}
		}
	}
	for _, h := range a.hosts {
		h.Confirmed = confirmed[h.GetPeerId()] == len(p)
		if !h.Confirmed && len(h.Reasons) == 0 {
			h.Reasons = []*apiv1.ErasureReason{{Code: string(erasure.Behind), Detail: "it has joined or left just now"}}
		}
	}
	return a, nil
}

// add adds the reasons of one answer to those of its host.
func (a *answers) add(answer *apiv1.ErasureHost) {
	i := slices.IndexFunc(a.hosts, func(h *apiv1.ErasureHost) bool { return h.GetPeerId() == answer.GetPeerId() })
	if i < 0 {
		i = len(a.hosts)
		a.hosts = append(a.hosts, &apiv1.ErasureHost{Name: answer.GetName(), PeerId: answer.GetPeerId()})
	}
	h := a.hosts[i]
	for _, reason := range answer.GetReasons() {
		if !slices.ContainsFunc(h.Reasons, func(r *apiv1.ErasureReason) bool { return proto.Equal(r, reason) }) {
			h.Reasons = append(h.Reasons, reason)
		}
	}
}

// untilDone asks until all hosts have confirmed, only an operator can help the others, or the time is over.
func (p poll) untilDone(ctx context.Context, env *cli.Env, limit time.Duration) ([]*apiv1.ErasureHost, error) {
	bar := env.NewProgress("erasing", "")
	defer bar.End()
	end := time.Now().Add(limit)
	for wait := firstPause; ; wait = min(2*wait, lastPause) {
		a, err := p.once(ctx, env)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(a.hosts, mayConfirmSoon) || !time.Now().Before(end) {
			return a.hosts, nil
		}
		var awaited []string
		for _, h := range unconfirmed(a.hosts) {
			awaited = append(awaited, h.GetName())
		}
		bar.SetText(fmt.Sprintf("%d of %d hosts; waiting for %s", len(a.hosts)-len(awaited), len(a.hosts), cli.Some(awaited)))
		if !pause.For(ctx, min(wait, time.Until(end))) {
			return nil, ctx.Err()
		}
	}
}

// mayConfirmSoon reports whether a host has a reason that can end without an operator.
func mayConfirmSoon(h *apiv1.ErasureHost) bool {
	return slices.ContainsFunc(h.GetReasons(), func(r *apiv1.ErasureReason) bool {
		reason := erasure.Reason(r.GetCode())
		return reason != erasure.EarlierRelease && reason != erasure.SetAside
	})
}

func unconfirmed(hosts []*apiv1.ErasureHost) []*apiv1.ErasureHost {
	return slices.DeleteFunc(slices.Clone(hosts), (*apiv1.ErasureHost).GetConfirmed)
}
