package mirrors

import (
	"cmp"
	"context"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
)

// WhyWaiting asks a host, which may be this one, why its files wait for other hosts with some paths. It returns nothing if they do
// not, or if the host does not say before ctx ends.
func (s *Set) WhyWaiting(ctx context.Context, host record.PublicKey, of []progress.PathVersion) string {
	q := &apiv1.WaveQuestion{}
	for _, p := range of[:min(len(of), wavesPaths)] {
		q.Why = append(q.Why, p.Path)
	}
	if host == s.o.Store.Self() {
		return s.whyWaiting(q.GetWhy(), func(string) bool { return true })
	}
	report, _ := s.waves.send(ctx, host, q) // its progress has the error
	return oneLine(report.GetWave().GetFault())
}

// whyWaiting returns the reason of the first mirror that keeps one of the paths at its gate. It names other paths only to an asker
// that may read all of that mirror.
func (s *Set) whyWaiting(paths []string, mayRead func(path string) bool) string {
	for _, w := range s.states() {
		if w.gate == nil || !w.runs() {
			continue
		}
		for _, g := range []*gateState{w.gate, w.gate.aside} {
			if !slices.ContainsFunc(paths, func(p string) bool { return !g.queued[p].IsZero() && mayRead(p) }) {
				continue
			}
			why := g.last.Why
			if !mayRead(w.scope()) {
				why = cmp.Or(g.last.brief, why) // without one it names no file
			}
			return "it waits for its turn: " + why
		}
	}
	return ""
}
