package mirrors

import (
	"bytes"
	"path"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

// This file says which paths a question of the waves names, and which tests another host must have run for them.

// namedPart returns the versions of a change that a question names, in its order. If there are too many, these are the newest, the oldest,
// and one for each thing that may set a path apart on another host: a command of the asking mirror, a write, a directory. Commands
// are the prefixes of those. The newest fill the rest.
func namedPart(change []mirror.Planned, commands ...string) []mirror.Planned {
	if len(change) <= wavesPaths {
		return change
	}
	named := map[int]bool{0: true, len(change) - 1: true}
	name := func(i int) {
		if i >= 0 && len(named) < wavesPaths {
			named[i] = true
		}
	}
	for _, prefix := range commands {
		name(slices.IndexFunc(change, func(p mirror.Planned) bool { return record.Covers(prefix, p.Path) }))
	}
	type group struct {
		write record.ID
		dir   string
	}
	seen := map[group]bool{}
	for i, p := range change {
		its := group{p.Version.Write, path.Dir(p.Path)}
		if !seen[its] && len(named) < wavesPaths {
			seen[its] = true
			name(i)
		}
	}
	for i := range wavesPaths {
		name(i)
	}
	part := make([]mirror.Planned, 0, wavesPaths)
	for i, p := range change {
		if named[i] {
			part = append(part, p)
		}
	}
	return part
}

// commanded returns state.commands as the gate has noted them.
func (g *waveGate) commanded() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.commands
}

// question returns the question about a change, with the tests that the mirror would run for it.
func (g *waveGate) question(change []mirror.Planned) *apiv1.WaveQuestion {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := &apiv1.WaveQuestion{Waves: g.Steps, Tests: g.Tests, Template: g.template, Change: waitingValues(change)}
	for _, v := range q.GetChange() {
		v.Command = below(g.commands, v.GetPath())
	}
	return q
}

// withoutProof has a question accept a pass whatever tests it names. That is for a change that onlyRepeats: it inherits the verdict on
// the files in place, and those of a first fill or an earlier release have none that proves anything. Each host would go first in turn.
func withoutProof(q *apiv1.WaveQuestion) {
	q.Tests &^= testsCheck | testsProbe
	for _, v := range q.GetChange() {
		v.Command = false
	}
}

// onlyRepeats reports whether all values of a change equal those that the mirror has; false if the store cannot tell any more.
func (w *waves) onlyRepeats(change []mirror.Planned) bool {
	snap, err := w.Store.Snapshot()
	if err != nil {
		return false
	}
	defer snap.Close()
	for _, p := range change {
		had, err := snap.Version(p.Path, p.Had)
		if err != nil || had.Deleted || had.Damaged || had.Awaited {
			return false
		}
		next, err := snap.Version(p.Path, p.Version)
		if err != nil || next.Deleted || next.Mode != had.Mode || next.Size != had.Size {
			return false
		}
		if !bytes.Equal(next.Value, had.Value) || !slices.Equal(next.Chunks, had.Chunks) {
			return false
		}
	}
	return true
}
