package writer

import (
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// Without --for, a wait goes as far as each host goes. The API has no such stage. So the
// command asks twice: whether all hosts have stored the versions, and then whether those with a mirror have run their commands.

// awaitFurthest waits until the hosts have stored every version, and have reloaded where they mirror it.
func (a *awaiting) awaitFurthest(ctx context.Context, e *expected) error {
	a.wait.Stage = apiv1.Stage_STAGE_STORED
	if err := a.awaitAll(ctx, e); err != nil {
		return err
	}
	a.wait.Stage = apiv1.Stage_STAGE_TRIGGERED
	a.copies, a.result = a.result, result{}
	onlyThisHost := len(a.answered) == 0 // then it may be that no host reads the paths
	mayMirror := a.mayMirror(ctx, e)
	if !mayMirror && !onlyThisHost {
		return nil
	}
	a.found = e.found()
	a.several = true // a named host may read none of the paths
	return a.eachPart(e, func(part []pathVersion) error {
		hidden, err := a.hidden(ctx, part)
		switch {
		case err != nil || !mayMirror:
			return err
		case len(hidden) > 0:
			return a.awaitHiddenV010(ctx, part, hidden)
		}
		return a.awaitPart(ctx, part, a.wait.GetHosts())
	})
}

// passesIdle reports whether the current questions are satisfied by a host that has no mirror.
func (w *Writer) passesIdle() bool {
	return w.furthest && w.wait.GetStage() == apiv1.Stage_STAGE_TRIGGERED
}

// isAwaited reports whether a wait is for a host. Without named hosts, it is for all that the agent lists.
func isAwaited(h *apiv1.HostProgress, named []string) bool {
	return len(named) == 0 || slices.Contains(named, h.GetPeerId())
}

// isFinished reports whether a host has all its paths, and has either run its commands or no mirror.
func isFinished(h *apiv1.HostProgress) bool {
	return h.GetStored() == h.GetPaths() && (h.GetUnmirrored() || h.GetStage() == apiv1.Stage_STAGE_TRIGGERED)
}

func allFinished(r *apiv1.WaitResponse, named []string) bool {
	return !slices.ContainsFunc(r.GetHosts(), func(h *apiv1.HostProgress) bool { return isAwaited(h, named) && !isFinished(h) })
}

// mayMirror follows the wait for STAGE_STORED, and reports whether an awaited host may have a mirror for one of the versions. That wait has
// asked only about the first path of each write. For many paths, the reports of the hosts cost less than asking about each.
func (a *awaiting) mayMirror(ctx context.Context, e *expected) bool {
	switch {
	case a.mirrored || e.lines.Count == 1:
		return a.mirrored
	case e.lines.Count < batch.MaxPaths:
		return true
	}
	fleet, _ := cli.Ask(ctx, a.env, a.agent.Fleet.Hosts, &apiv1.HostsRequest{Timeout: durationpb.New(lookTime)}) // without an answer, all may
	overlaps := func(prefix string) bool { return record.Covers(prefix, a.scope) || record.Covers(a.scope, prefix) }
	apart := map[string]bool{}
	for _, h := range fleet.GetHosts() {
		report := h.GetReport()
		known := report != nil && (report.GetMirrors() == 0 || len(report.GetMirrorPrefixes()) > 0)
		apart[h.GetPeerId()] = known && !slices.ContainsFunc(report.GetMirrorPrefixes(), overlaps)
	}
	return slices.ContainsFunc(a.awaited, func(id string) bool { return !apart[id] })
}

// hidden returns the paths that the agent may not read. It fails for a path that no host may read.
func (a *awaiting) hidden(ctx context.Context, part []pathVersion) ([]string, error) {
	if a.found { // the command has read them
		return nil, nil
	}
	denied, err := a.deniedAmong(ctx, part)
	if err != nil || len(denied) == 0 {
		return nil, err
	}
	return a.hiddenFromAgent(ctx, denied)
}

// deniedAmong returns the paths that the policy hides from the agent or from the caller.
func (a *awaiting) deniedAmong(ctx context.Context, part []pathVersion) (denied []string, err error) {
	for some := range slices.Chunk(part, api.MaxKnown) {
		request := &apiv1.KnownRequest{}
		for _, p := range some {
			request.Versions = append(request.Versions, &apiv1.KnownRequest_Version{Path: p.path, Version: p.version})
		}
		r, err := cli.Ask(ctx, a.env, a.agent.KV.Known, request)
		if err != nil {
			return nil, othersUnknown(ctx, err)
		}
		for i, answer := range r.GetAnswers() {
			if answer.GetDeniedByPolicy() {
				denied = append(denied, some[i].path)
			}
		}
	}
	return denied, nil
}

// hiddenFromAgent narrows the result of deniedAmong: the agent may read what its caller may only write.
func (a *awaiting) hiddenFromAgent(ctx context.Context, denied []string) ([]string, error) {
	policy, err := a.env.Policy(ctx, denied...)
	if api.CodeOf(err) == api.CodeDenied {
		return denied, nil
	}
	if err != nil {
		return nil, othersUnknown(ctx, err)
	}
	var hidden []string
	var unread batch.Named
	for _, path := range denied {
		readers := cli.Readers(policy, path)
		if len(readers) == 0 {
			unread.Add(path)
		}
		if !slices.Contains(readers, a.agentID) {
			hidden = append(hidden, path)
		}
	}
	if unread.Count > 0 {
		return nil, errNoReader(unread)
	}
	return hidden, nil
}

func errNoReader(paths batch.Named) *api.Error {
	return api.Errorf(api.CodeReplicas, "stored here, but no host may read %s, so the change reaches no mirror", paths).
		WithHint("check the path; `syncagent acl show` lists the rights. To write it anyway, leave out --wait")
}
