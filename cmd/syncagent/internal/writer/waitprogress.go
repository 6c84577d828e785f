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
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/unary"
)

const (
	lookPause = 500 * time.Millisecond // before each look, so a quick wait costs no request
	lookTime  = time.Second            // longer than a host holds a question open, so that each one answers

	absentAfter = 3 * time.Second // a connected host has stored a write by then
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
		var line waitLine
		for pause.For(ctx, lookPause) {
			r, err := unary.Call(ctx, cli.ShortTimeout, w.agent.KV.Wait, look)
			if err == nil && len(r.GetHosts()) > 0 { // the wait itself reports errors
				bar.SetText(line.text(look, r.GetHosts()))
			}
		}
	})
	return func() {
		cancel()
		looks.Wait()
		bar.End()
	}
}

// announceAbsent names the hosts that do not answer at the start of a wait for all that may take minutes. A log has no progress line.
func (a *awaiting) announceAbsent(ctx context.Context, question *apiv1.WaitRequest) {
	limit := cmp.Or(a.env.Timeout, a.patience)
	forAll := !question.GetConnected() && len(question.GetHosts()) == 0 && question.GetAgents() == 0
	if a.announced || !forAll || a.patience <= waitTime || limit <= waitTime {
		return
	}
	a.announced = true
	look := proto.CloneOf(question)
	look.Stage = apiv1.Stage_STAGE_STORED
	r, err := a.askOnce(ctx, look, absentAfter)
	if err != nil || r.GetDone() || len(r.GetLacking()) == 0 { // the wait itself reports errors
		return
	}
	span := "up to " + limit.String()
	if a.env.Timeout == 0 { // askWhileBusy adds rounds
		span = limit.String() + " or more"
	}
	a.env.Note("no answer from %s yet; waiting %s. --timeout sets the limit, and --wait connected skips absent hosts", cli.Some(r.GetLacking()), span)
}

// waitLine makes the progress line of one wait.
type waitLine struct {
	inWaves bool // an earlier look has seen a step
}

// text names the hosts that have failed, and says what the others do: a narrow terminal cuts off the rest. It then counts the hosts at the
// awaited stage and at each earlier one that is not complete. If nothing is known of their work, it names those that are not there. The
// host that has got furthest comes first: in waves, the others wait for it.
func (l *waitLine) text(question *apiv1.WaitRequest, all []*apiv1.HostProgress) string {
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
		switch {
		case h.GetStage() >= goal:
		case h.GetStage() > 0 && h.GetError() != "" && !h.GetReason().GetHeld():
			failed = append(failed, h.GetName())
		default:
			pending = append(pending, h.GetName())
		}
	}
	var parts []string
	if len(failed) > 0 {
		parts = append(parts, "failed: "+cli.Some(failed))
	}
	work := l.work(all, question)
	explained := len(work) > 0
	parts = append(append(parts, work...), strings.Join(counts, ", "))
	if len(pending) > 0 && !explained {
		parts = append(parts, "pending: "+cli.Some(pending))
	}
	return strings.Join(parts, "; ")
}

// work says what the wait is for, in up to two parts: a reason of a mirror's own, and the step of the waves with its host. Hosts
// that were not named count too: one of them may be the canary.
func (l *waitLine) work(hosts []*apiv1.HostProgress, question *apiv1.WaitRequest) (parts []string) {
	var reason string
	var turn holdup.Reason // of the first host that names its step
	var busy []*apiv1.HostProgress
	stuck := false // a host has a reason not to be busy, so further steps may follow
	for _, h := range hosts {
		switch {
		case h.GetStage() >= question.GetStage() || h.GetUnmirrored():
		case h.GetActivity().GetDoing() != apiv1.MirrorActivity_DOING_UNSPECIFIED:
			busy = append(busy, h)
		default:
			stuck = stuck || h.GetWaiting() != "" || h.GetError() != ""
			reason = cmp.Or(reason, ownReason(h))
			if wait := reasons.Of(h.GetWaitReason()); wait.Step > 0 && turn.Step == 0 {
				turn = wait
			}
		}
	}
	if reason != "" {
		parts = append(parts, reason)
	}
	l.inWaves = l.inWaves || turn.Step > 0
	doing := cmp.Or(describeBusy(busy, question), unlessPassed(turn, hosts))
	switch {
	case doing == "":
		return parts
	case turn.Step > 0:
		doing = turn.Wave() + ": " + doing
	case l.inWaves && !stuck:
		doing = "last wave: " + doing
	}
	return append(parts, doing)
}

// unlessPassed returns what a waiting host says about the one before it, unless that one has passed: the reason is older than its answer.
func unlessPassed(wait holdup.Reason, hosts []*apiv1.HostProgress) string {
	for _, h := range hosts {
		if wait.Host != "" && h.GetName() == wait.Host && h.GetStage() == apiv1.Stage_STAGE_TRIGGERED && h.GetError() == "" {
			return wait.Host + " has passed"
		}
	}
	return wait.Headline() // the cause of a stop is for the table at the end
}

// describeBusy names the host that has got furthest, and counts the others that do the same.
func describeBusy(hosts []*apiv1.HostProgress, question *apiv1.WaitRequest) string {
	if len(hosts) == 0 {
		return ""
	}
	doingOf := func(h *apiv1.HostProgress) apiv1.MirrorActivity_Doing { return h.GetActivity().GetDoing() }
	first := slices.MaxFunc(hosts, func(a, b *apiv1.HostProgress) int { return cmp.Compare(doingOf(a), doingOf(b)) })
	doing := doingOf(first)
	word := api.EnumWord(doing.Descriptor(), doing.Number())
	ofServices := slices.ContainsFunc(question.GetPaths(), func(path string) bool { return record.Covers(api.ServicesPrefix, path) })
	if ofServices && doing == apiv1.MirrorActivity_DOING_RELOADING { // the command of that mirror is the whole trial
		word = "trying the services"
	}
	alike := slices.DeleteFunc(slices.Clone(hosts), func(h *apiv1.HostProgress) bool { return doingOf(h) != doing })
	if len(alike) == 1 {
		return first.GetName() + " is " + word
	}
	return fmt.Sprintf("%s and %d more are %s", first.GetName(), len(alike)-1, word)
}

// ownReason names a host and says why it waits, unless that is its wave; otherwise it is empty.
func ownReason(h *apiv1.HostProgress) string {
	if h.GetWaiting() == "" || reasons.Of(h.GetWaitReason()).AwaitsTurn() {
		return ""
	}
	return h.GetName() + ": " + h.GetWaiting()
}
