package gates

import (
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// This file says which paths a question of the waves names, and which tests another host must have run for them.

// pagesOf divides a change into questions, in its order. If there are several, all are full and the last two overlap: only a question
// that is not full tells the other host that nothing else waits.
func pagesOf(change []mirror.Planned) [][]mirror.Planned {
	pages := slices.Collect(slices.Chunk(change, state.MaxPaths))
	if len(pages) > 1 {
		pages[len(pages)-1] = change[len(change)-state.MaxPaths:]
	}
	return pages
}

// question returns the question about a change, with the tests that the mirror would run for it.
func (g *Gate) question(change []mirror.Planned) *apiv1.ChangeQuestion {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := &apiv1.ChangeQuestion{Waves: g.Steps, Tests: g.Tests, Template: g.noted.state.Template, Change: state.WaitingValues(change)}
	q.Definition = uint64(g.noted.state.Definition)
	for _, v := range q.GetChange() {
		v.Command = record.AnyCovers(g.noted.state.Commands, v.GetPath())
	}
	return q
}

// withoutProof has a question accept a pass whatever tests it names. That is for a change that onlyRepeats: it inherits the verdict on
// the files in place, and those of a first fill or an earlier release have none that proves anything. Each host would go first in turn.
func withoutProof(q *apiv1.ChangeQuestion) {
	q.Tests &^= state.TestsCheck | state.TestsProbe
	q.Definition = 0
	for _, v := range q.GetChange() {
		v.Command = false
	}
}
