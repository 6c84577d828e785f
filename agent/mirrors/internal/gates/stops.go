package gates

import (
	"context"
	"maps"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/wave"
)

// A new host cannot tell a network in which nobody has its waves from one in which all such hosts are off. In the first it must fill
// from the store, and in the second it must not. So a host that stops a change tells all members that may read it, and they tell a new
// host: whichever member gave it the store can also say that the store has a stopped change.

// maxStops is how many stops a host remembers.
const maxStops = 16

// stop says that a host has refused a change.
type stop struct {
	Host   wave.ID     `json:"host"`
	Steps  wave.Steps  `json:"steps"`
	Tests  uint32      `json:"tests"`
	Change savedChange `json:"change"`
}

// announce tells the members that the mirror has stopped what it tried last, or that it works after all. It says each once, and does
// not block.
func (g *Gate) announce(stopped bool) {
	if g.LockOnly { // no new directory asks what such mirrors run
		return
	}
	var tried savedChange
	g.memory.update(g.dir, func(m *gateMemory) bool {
		switch {
		case stopped && maps.Equal(m.Announced, m.Tried), !stopped && m.Announced == nil, !g.cannotAsk().IsZero():
			return false
		case stopped:
			tried = maps.Clone(m.Tried)
			m.Announced = tried
		default:
			tried, m.Announced = m.Announced, nil
		}
		return true
	})
	if tried == nil {
		return
	}
	g.memory.noteStop(stop{Host: g.place(g.Store.Self()), Steps: g.Steps, Tests: g.Tests, Change: tried}, stopped)
	g.Start(func(ctx context.Context) { // one member that knows is enough
		g.tell(ctx, func(host p2p.PeerStatus) *apiv1.HostQuestion { return g.announcement(host.Peer, tried, stopped) })
	})
}

// announcement returns the message for a host, with the part of the change that it may read. A host that may read none of it is
// not told of the stop. It does hear that the mirror works, since it may hold another part of the same write.
func (g *Gate) announcement(host record.PublicKey, change savedChange, stopped bool) *apiv1.HostQuestion {
	rights := g.Store.Policy()
	var readable []*apiv1.WaitingValue
	for path, v := range change {
		if rights.MayReadPath(host, path) {
			readable = append(readable, &apiv1.WaitingValue{Path: path, Version: v})
		}
	}
	if stopped && len(readable) == 0 {
		return nil
	}
	notice := &apiv1.RefusalNotice{Waves: g.Steps, Tests: g.Tests, Change: g.forOtherHosts(readable), Ended: !stopped}
	return &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Refusal{Refusal: notice}}
}

// NoteRefusal implements hostquestion.Waves. It keeps only the paths that the sender may read.
func (h *Host) NoteRefusal(sender record.PublicKey, n *apiv1.RefusalNotice) error {
	change, err := h.changeFrom(n.GetChange(), h.ReadableForAsker(sender))
	if err != nil {
		return err
	}
	host := h.place(sender)
	h.memory.noteStop(stop{Host: host, Steps: n.GetWaves(), Tests: n.GetTests(), Change: savedChangeOf(change)}, !n.GetEnded())
	if n.GetEnded() {
		h.wakeHeld(host)
	}
	return nil
}

// noteStop records that a host has stopped a change, or no longer does. That replaces what it said about these paths before.
func (m *waveMemory) noteStop(s stop, stopped bool) {
	outdated := func(old stop) bool {
		return old.Host == s.Host && old.Tests == s.Tests && slices.ContainsFunc(slices.Collect(maps.Keys(old.Change)), func(p string) bool { return s.Change[p] != "" })
	}
	m.update(ofHost, func(g *gateMemory) bool {
		before := len(g.Stops)
		g.Stops = slices.DeleteFunc(slices.Clone(g.Stops), outdated)
		if !stopped || len(s.Change) == 0 {
			return len(g.Stops) != before
		}
		g.Stops = append(g.Stops[max(0, len(g.Stops)+1-maxStops):], s)
		return true
	})
}

// withStop adds to the answer to a fill the host that has stopped a change which the store still shows, if no mirror could answer.
// A partial answer counts as none unless it holds that change back: its silence about a path does not mean that the path has passed.
func (m *waveMemory) withStop(store staging.Store, answer *apiv1.FillAnswer, q *apiv1.FillQuestion, mayRead func(path string) bool) (*apiv1.FillAnswer, error) {
	if answer.GetKind() != apiv1.FillAnswer_KIND_NO_MIRROR && !answer.GetPartial() {
		return answer, nil
	}
	held := map[string]bool{}
	for _, v := range answer.GetBehind() {
		held[v.GetPath()] = true
	}
	atRisk := func(path string) bool { return record.AnyCovers(q.GetPrefixes(), path) && mayRead(path) && !held[path] }
	for _, s := range slices.Backward(m.get(ofHost).Stops) {
		paths := slices.Collect(maps.Keys(s.Change))
		alike := slices.Equal(s.Steps, q.GetWaves()) && s.Tests&q.GetTests()&(state.TestsMirror|state.TestsTemplate) != 0
		if !alike || !slices.ContainsFunc(paths, atRisk) {
			continue
		}
		stored, err := state.StoredAt(store, paths)
		if err != nil {
			return nil, err
		}
		now := make(map[string]record.Version, len(stored))
		for path, state := range stored {
			now[path] = state.Version
		}
		if s.Change.stands(now) {
			return &apiv1.FillAnswer{Kind: apiv1.FillAnswer_KIND_NO_MIRROR, StoppedBy: s.Host[:]}, nil
		}
	}
	return answer, nil
}
