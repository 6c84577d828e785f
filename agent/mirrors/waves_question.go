package mirrors

import (
	"bytes"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/sync/mirror"
)

// This file says which paths a question of the waves names, and which tests another host must have run for them.

// pagesOf divides a change into questions, in its order. If there are several, all are full and the last two overlap: only a question
// that is not full tells the other host that nothing else waits.
func pagesOf(change []mirror.Planned) [][]mirror.Planned {
	pages := slices.Collect(slices.Chunk(change, wavesPaths))
	if len(pages) > 1 {
		pages[len(pages)-1] = change[len(change)-wavesPaths:]
	}
	return pages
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
