package writer

import (
	"context"
	"slices"

	apiv1 "syncagent/agent/api/v1"
)

// A check may refuse one write of a command and accept it together with the others, as with a large file and its checksum. Hosts get
// the writes in any order, so a refusal is final only when the host has judged every one of them.

// passesAsWhole waits until the hosts that have refused a part have judged all others. It reports whether one of them has passed that
// part by then. Each host gets this chance once.
func (a *awaiting) passesAsWhole(ctx context.Context, part []pathVersion, r *apiv1.WaitResponse, named []string) bool {
	if a.found || a.own.parts() < 2 {
		return false
	}
	var refusing []string
	for _, h := range r.GetHosts() {
		if isAwaited(h, named) && refuses(h) && !slices.Contains(a.judgedAll, h.GetPeerId()) {
			refusing = append(refusing, h.GetPeerId())
		}
	}
	if len(refusing) == 0 {
		return false
	}
	a.judgedAll = append(a.judgedAll, refusing...)
	passed := func(h *apiv1.HostProgress) bool { return h.GetStage() >= a.wait.GetStage() && h.GetError() == "" }
	late := func(h *apiv1.HostProgress) bool { return !passed(h) && !refuses(h) && !h.GetUnmirrored() }
	_ = a.own.eachPart(func(other []pathVersion) error { // whatever ends it, the last question decides
		if slices.ContainsFunc(a.progressOf(ctx, other, refusing), late) {
			return errEnough
		}
		return ctx.Err()
	})
	return slices.ContainsFunc(a.progressOf(ctx, part, refusing), passed)
}

// refuses reports whether a host has stored a part, and gets no further.
func refuses(h *apiv1.HostProgress) bool {
	return h.GetStage() >= apiv1.Stage_STAGE_STORED && h.GetError() != ""
}

// progressOf waits until some hosts have passed or refused a part, and returns how far they are. It leaves out those that may not
// read the part, and all if the agent fails.
func (a *awaiting) progressOf(ctx context.Context, part []pathVersion, hosts []string) (all []*apiv1.HostProgress) {
	question := a.question(part, hosts)
	question.Agents = 0
	r, err := a.ask(ctx, question)
	if readsNoPath(err) && len(hosts) > 1 {
		for one := range slices.Chunk(hosts, 1) {
			all = append(all, a.progressOf(ctx, part, one)...)
		}
		return all
	}
	return slices.DeleteFunc(r.GetHosts(), func(h *apiv1.HostProgress) bool { return !slices.Contains(hosts, h.GetPeerId()) })
}
