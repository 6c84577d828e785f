package gates

import (
	"slices"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

// This file has all that the gates read of the mirrors of their host.

// Mirror is a mirror of the host, wherever it runs. It is safe for concurrent use.
type Mirror interface {
	// Gate returns its first gate; nil if its changes do not wait for other hosts.
	Gate() *Gate
	// State says how the mirror is doing. It waits neither for the directory nor for the journal.
	State() state.Mirror
	// FullState adds the values that its files lack. It may wait for the disk.
	FullState() state.Full
	// File returns how far it is with a version of a path. If visible is false, that version is a delete.
	File(p progress.PathVersion, visible bool) state.File
}

// gatedState is a mirror with its gate at one moment.
type gatedState struct {
	state.Mirror
	gate  *gateState   // nil: its changes do not wait for other hosts
	files []state.File // one for each version that it was asked about
}

// fillState is a gatedState with its changes, which say what a new directory should get.
type fillState struct {
	gatedState
	state.Changes
}

// hasWaves reports whether the mirror follows the store through waves with certain steps.
func (s *gatedState) hasWaves(steps []string) bool {
	return s.gate != nil && slices.Equal(s.gate.Steps, steps) && s.Status.GetMode() != string(mirror.ModePush)
}

// states returns those of all mirrors, without files and without the memories of their gates.
func (h *Host) states() (all []gatedState) {
	for _, one := range h.Mirrors() {
		all = append(all, one.Gate().with(one.State()))
	}
	return all
}

// alike returns the mirrors that have certain waves, with the memories of their gates and their files for some versions. It waits for
// services for a quarter of a second at most.
func (h *Host) alike(steps []string, of []progress.PathVersion) (all []gatedState) {
	h.AskFiles(of)
	deleted := state.DeletesOf(h.Store, of)
	for _, one := range h.Mirrors() {
		g := one.Gate()
		if g == nil {
			continue
		}
		var files []state.File
		for _, p := range of {
			files = append(files, one.File(p, !deleted[p.Path]))
		}
		now := g.with(one.State())
		now.files = files
		if now.hasWaves(steps) {
			h.memory.complete(now.gate)
			all = append(all, now)
		}
	}
	return all
}

// alikeForFill is alike with the changes of the mirrors in place of their files. It may wait for the disk.
func (h *Host) alikeForFill(steps []string) (all []fillState) {
	for _, one := range h.Mirrors() {
		g := one.Gate()
		if g == nil {
			continue
		}
		full := one.FullState()
		now := fillState{g.with(full.Mirror), full.Changes}
		if now.hasWaves(steps) {
			h.memory.complete(now.gate)
			all = append(all, now)
		}
	}
	return all
}

// with returns a state of the mirror together with its gate, which may be nil.
func (g *Gate) with(s state.Mirror) gatedState {
	now := g.snapshot()
	if g == nil || !s.Gone.IsZero() {
		return gatedState{Mirror: s, gate: now}
	}
	members := g.Store.Policy().MemberCount()
	now.rounds = g.Steps.Rounds(members)
	if lock := s.Status.GetRestartLock(); lock != "" { // its hosts take a change one by one
		now.rounds = max(now.rounds, len(g.Locks.Others(lock))+1)
	}
	for _, p := range s.Paces {
		now.rounds = max(now.rounds, p.Steps.Rounds(members))
		now.Hold = max(now.HoldTime(), p.Hold)
	}
	return gatedState{Mirror: s, gate: now}
}

// Describe adds to a state of the mirror that it has a gate, and how long its waves take. A nil gate adds nothing.
func (g *Gate) Describe(s *state.Mirror) {
	if g == nil {
		return
	}
	now := g.with(*s).gate
	s.Gated, s.Rounds = true, now.rounds
	s.Status.WavesMs = now.duration().Milliseconds()
}
