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
		last, waits := w.gate.decisionOn(paths, mayRead)
		if !waits {
			continue
		}
		why := last.Why
		if !mayRead(w.scope()) {
			why = cmp.Or(last.brief, why) // without one it names no file
		}
		return "it waits for its turn: " + why
	}
	return ""
}

// decisionOn returns the last decision of the gate at which one of the paths waits; false if none does.
func (g *waveGate) decisionOn(paths []string, mayRead func(path string) bool) (last decision, waits bool) {
	for _, gate := range []*waveGate{g, g.aside} {
		queued, last := gate.state()
		if slices.ContainsFunc(paths, func(p string) bool { return !queued[p].IsZero() && mayRead(p) }) {
			return last, true
		}
	}
	return last, false
}
