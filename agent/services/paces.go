//go:build linux && !client

package services

import (
	"context"
	"slices"
	"time"

	"syncagent/sync/wave"
)

// A services file restarts the applications of the services that it changes. So it keeps to their waves, besides those of the follower.

// paces implements mirrors.Setup.Paces for the file in the store. Like AtGate it only looks ahead, and verifies nothing: a pace can only
// slow a file down.
func (g *gate) paces(paths []string) []wave.Pace {
	ctx, cancel := context.WithTimeout(g.ctx, shortTimeout)
	defer cancel()
	e, err := g.env.Agent.Get(ctx, paths[0]) // all copies are one write
	if err != nil {
		return []wave.Pace{{Steps: wave.Steps{"+1"}}} // it may change any service
	}
	s, _ := ParseSigned(e.Value) // the check refuses it
	file, err := s.File()
	if s == nil || err != nil {
		return nil
	}
	m, _ := readState[memory](memoryFile) // Make reports that error
	want, _ := file.For(m.Name, m.Groups) // none after an error
	return pacesBetween(m.Services, want)
}

// pacesBetween returns the waves of the services that differ between two lists. Those of the old definition count too, so a file that
// removes waves still goes out by them.
func pacesBetween(before, after []Definition) (paces []wave.Pace) {
	for _, d := range slices.Concat(without(after, before), without(before, after)) {
		hold := time.Duration(d.AsMirror().Hold) // zero is the default
		if steps := d.AsMirror().Waves; len(steps) > 0 {
			paces = append(paces, wave.Pace{Steps: steps, Hold: hold})
		}
	}
	return paces
}
