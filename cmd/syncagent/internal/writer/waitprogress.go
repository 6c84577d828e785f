package writer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/pause"
)

const (
	lookPause = 500 * time.Millisecond // before each look, so a quick wait costs no request
	lookTime  = time.Second            // longer than a host holds a question open, so that each one answers
)

// showWait shows on a terminal how far the hosts are with a question, until end is called. The agent answers a wait only at its end, so
// this asks the same question beside it, with a short timeout. Those answers never decide anything.
func (w *Writer) showWait(ctx context.Context, question *apiv1.WaitRequest) (end func()) {
	bar := w.env.NewProgress("waiting", "")
	if bar == nil || question.GetCatchUp() != "" { // a catch-up has no stages
		return bar.End
	}
	look := proto.CloneOf(question)
	look.Timeout = durationpb.New(lookTime)
	ctx, cancel := context.WithCancel(ctx)
	var looks sync.WaitGroup
	looks.Go(func() {
		for pause.For(ctx, lookPause) {
			r, err := cli.AskWithin(ctx, cli.ShortTimeout, w.agent.KV.Wait, look)
			if err == nil && len(r.GetHosts()) > 0 { // the wait itself reports errors
				bar.SetText(waitText(look, r.GetHosts()))
			}
		}
	})
	return func() {
		cancel()
		looks.Wait()
		bar.End()
	}
}

// waitText counts the hosts at the awaited stage and at each earlier one that is not complete, and names those that are not there.
// The host that has got furthest comes first: in waves, the others wait for it.
func waitText(question *apiv1.WaitRequest, all []*apiv1.HostProgress) string {
	named, goal := question.GetHosts(), question.GetStage()
	hosts := slices.DeleteFunc(slices.Clone(all), func(h *apiv1.HostProgress) bool {
		return len(named) > 0 && !slices.Contains(named, h.GetPeerId())
	})
	slices.SortStableFunc(hosts, func(a, b *apiv1.HostProgress) int { return cmp.Compare(b.GetStage(), a.GetStage()) })
	var counts []string
	for stage := apiv1.Stage_STAGE_STORED; stage <= goal; stage++ {
		if stage == apiv1.Stage_STAGE_MIRRORED {
			hosts = slices.DeleteFunc(hosts, func(h *apiv1.HostProgress) bool { return h.GetUnmirrored() && h.GetStage() > 0 })
		}
		reached := 0
		for _, h := range hosts {
			if h.GetStage() >= stage {
				reached++
			}
		}
		if reached == len(hosts) && stage < goal { // 80 columns have no room for three counts and a name
			continue
		}
		counts = append(counts, fmt.Sprintf("%s %d/%d", api.EnumWord(stage.Descriptor(), stage.Number()), reached, len(hosts)))
	}
	var failed, pending []string
	for _, h := range hosts {
		_, held := cli.HeldBack(h.GetError())
		switch {
		case h.GetStage() >= goal:
		case h.GetStage() > 0 && h.GetError() != "" && !held:
			failed = append(failed, h.GetName())
		default:
			pending = append(pending, h.GetName())
		}
	}
	text := strings.Join(counts, ", ")
	if len(failed) > 0 {
		text += "; failed: " + cli.Some(failed)
	}
	if len(pending) > 0 {
		text += "; pending: " + cli.Some(pending)
	}
	return text
}
