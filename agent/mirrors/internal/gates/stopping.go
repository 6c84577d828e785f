package gates

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A host that vanishes just before a change arrives may have had it first, and may have died of it, so waves wait five minutes for it.
// An agent that is stopped on purpose therefore tells the members. They do not wait for it with changes that were written after that.

const (
	// sayStopsWait is how long that may delay the end of the agent: once for connected members, and once for those behind relays.
	sayStopsWait = 500 * time.Millisecond
	// stoppingKept is how long it counts. Waves do not wait for a host that has been away for so long anyway.
	stoppingKept = time.Minute
)

// SayStops tells the members that this host takes no more changes, if it has any mirror with waves.
func (h *Host) SayStops(ctx context.Context) {
	if slices.ContainsFunc(h.states(), func(one gatedState) bool { return one.gate != nil }) {
		notice := &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Shutdown{Shutdown: &apiv1.ShutdownNotice{}}}
		h.TellConnected(context.WithoutCancel(ctx), sayStopsWait, notice) // a member that misses it only waits for longer
		h.tellRelayed(context.WithoutCancel(ctx), sayStopsWait, notice)
	}
}

// NoteShutdown implements hostquestion.Waves.
func (h *Host) NoteShutdown(sender record.PublicKey) {
	h.stopping.note(sender, true, h.Store.AgentTime())
}

// NoteRunning implements hostquestion.Waves.
func (h *Host) NoteRunning(sender record.PublicKey) {
	h.stopping.note(sender, false, h.Store.AgentTime())
}

// stopping has the hosts that have lately said that they stop. It is safe for concurrent use.
type stopping struct {
	mu    sync.Mutex
	hosts map[record.PublicKey]stopMoment
}

// stopMoment is when this host heard that.
type stopMoment struct{ local, agent time.Time }

// note records whether a host stops. One that is back says so in time, because it asks before it takes a change.
func (s *stopping) note(host record.PublicKey, stops bool, agentTime time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.hosts, host)
	if !stops {
		return
	}
	if s.hosts == nil {
		s.hosts = map[record.PublicKey]stopMoment{}
	}
	maps.DeleteFunc(s.hosts, func(_ record.PublicKey, at stopMoment) bool { return time.Since(at.local) > stoppingKept })
	s.hosts[host] = stopMoment{time.Now(), agentTime}
}

// before reports whether a host has stopped before a change was written, and before it arrived here. Either alone could mislead: the
// author's clock may be ahead, and this host may be behind the others.
func (s *stopping) before(host record.PublicKey, change []mirror.Planned, arrived time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, said := s.hosts[host]
	older := func(p mirror.Planned) bool { return !p.Version.HLC.Time().After(at.agent) }
	return said && time.Since(at.local) <= stoppingKept && at.local.Before(arrived) && !slices.ContainsFunc(change, older)
}
