package mirrors

import (
	"slices"

	"syncagent/sync/mirror"
)

// While a change is stopped, a mirror sets values with a TTL aside and tries them on top of its last good state. They need their own
// waves, and the stopped change must keep what its gate knows. So each gate has a second one for them.

// asideSuffix makes the name of that gate in the memory. No directory has a zero byte.
const asideSuffix = "\x00aside"

// newAside returns the second gate of a gate.
func (g *waveGate) newAside() *waveGate {
	return &waveGate{waves: g.waves, waveSettings: g.waveSettings, dir: g.dir + asideSuffix}
}

// isAside reports whether this is a second gate.
func (g *waveGate) isAside() bool { return g.aside == nil }

// decideAside is decide for the values that a mirror has set aside. The second gate rests while there are none.
func (g *waveGate) decideAside(waiting []mirror.Planned) (d decision, looked <-chan struct{}) {
	g.mu.Lock()
	template, commands := g.template, g.commands
	g.mu.Unlock()
	aside := g.aside
	aside.mu.Lock()
	aside.template, aside.commands = template, commands
	rests := len(waiting) == 0 && aside.change == ""
	aside.mu.Unlock()
	if rests {
		return d, nil
	}
	return aside.decide(waiting)
}

// withoutAside drops the values that a template has set aside.
func (one *Mirror) withoutAside(values []mirror.Planned) []mirror.Planned {
	return slices.DeleteFunc(values, func(p mirror.Planned) bool { return one.IsAside(p.Path) })
}
