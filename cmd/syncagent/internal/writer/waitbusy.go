package writer

import (
	"cmp"
	"context"
	"slices"
	"time"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
)

// askWhileBusy waits for mirrors in rounds, until the result stands or a whole round shows no sign of work. Each host ends its checks
// and commands at their own timeouts, so that sets the limit.
//
// The first round has a fixed length. For the others the agent adds the time of splay, waves and probes, which costs it a question to
// every host.
func (a *awaiting) askWhileBusy(ctx context.Context, question *apiv1.WaitRequest) (*apiv1.WaitResponse, error) {
	var before *apiv1.WaitResponse
	wasBusy := false
	for timeout := a.patience; ; timeout = 0 {
		began := time.Now()
		r, err := a.askOnce(ctx, question, timeout)
		if err != nil {
			return nil, err
		}
		keepLost(r, before)
		endedEarly := time.Since(began) < cmp.Or(timeout, waitTime)-time.Second // the agent's clock may run a little faster
		if r.GetDone() || endedEarly || allFinished(r, question.GetHosts()) {
			return r, nil
		}
		busy := a.anyBusy(ctx, r, question.GetPaths())
		if before != nil && !busy && !wasBusy && !advanced(before, r) {
			return r, nil
		}
		before, wasBusy = r, busy
	}
}

// askWhileProbing waits for as long as the agent knows the hosts to delay their commands. That allows for one application that is slow to
// come up. In waves each step may have one, so the wait is repeated while it ends in the middle of a probe or a hold.
func (a *awaiting) askWhileProbing(ctx context.Context, question *apiv1.WaitRequest) (*apiv1.WaitResponse, error) {
	probes := func(h *apiv1.HostProgress) bool {
		soaks := reasons.Of(h.GetWaitReason()).Kind == holdup.WaitSoaking
		return h.GetError() == "" && (soaks || h.GetActivity().GetDoing() == apiv1.MirrorActivity_DOING_PROBING)
	}
	var before *apiv1.WaitResponse
	for {
		began := time.Now()
		r, err := a.askWait(ctx, question, 0)
		if err != nil {
			return nil, err
		}
		keepLost(r, before)
		if r.GetDone() || time.Since(began) < waitTime || !slices.ContainsFunc(r.GetHosts(), probes) || !advanced(before, r) {
			return r, nil
		}
		before = r
	}
}

// advanced reports whether a host has got further between two answers.
func advanced(before, now *apiv1.WaitResponse) bool {
	steps := func(h *apiv1.HostProgress) int64 { return h.GetMirrored() + h.GetTriggered() }
	earlier := map[string]int64{}
	for _, h := range before.GetHosts() {
		earlier[h.GetPeerId()] = steps(h)
	}
	return slices.ContainsFunc(now.GetHosts(), func(h *apiv1.HostProgress) bool { return steps(h) > earlier[h.GetPeerId()] })
}

// anyBusy reports whether a host checks, reloads or probes. Hosts that were not named count too: one of them may be the canary.
func (a *awaiting) anyBusy(ctx context.Context, r *apiv1.WaitResponse, paths []string) bool {
	busy, behindRollout := map[string]bool{}, map[string]bool{}
	for _, h := range r.GetHosts() {
		if h.GetError() == "" && h.GetActivity().GetDoing() != apiv1.MirrorActivity_DOING_UNSPECIFIED {
			wait := reasons.Of(h.GetWaitReason())
			busy[h.GetPeerId()], behindRollout[h.GetPeerId()] = true, wait.Kind == holdup.WaitRollout
		}
	}
	if len(busy) == 0 {
		return false
	}
	fleet, _ := cli.Ask(ctx, a.env, a.agent.Fleet.Hosts, &apiv1.HostsRequest{}) // without an answer, no host is known to be stuck
	for _, h := range fleet.GetHosts() {
		abandoned := behindRollout[h.GetPeerId()] && slices.ContainsFunc(h.GetReport().GetAlarms(), isOverdue) // it may have another prefix
		if abandoned || isStuck(h.GetReport(), paths) {
			delete(busy, h.GetPeerId())
		}
	}
	return len(busy) > 0
}

// isStuck reports whether a mirror of the paths waits for something without a time limit. It still says that it is about to reload.
func isStuck(report *apiv1.HostReport, paths []string) bool {
	covers := func(prefix string) bool {
		return slices.ContainsFunc(paths, func(path string) bool { return record.Covers(cmp.Or(prefix, "/"), path) })
	}
	return slices.ContainsFunc(report.GetLockWaits(), func(w *apiv1.LockWait) bool { return covers(w.GetPrefix()) }) ||
		slices.ContainsFunc(report.GetAlarms(), func(a *apiv1.Alarm) bool { return isOverdue(a) && covers(a.GetPrefix()) })
}

func isOverdue(a *apiv1.Alarm) bool { return a.GetCode() == alarmcode.MirrorOverdue }
