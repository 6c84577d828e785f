package mirrorset

import (
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/state"
)

// local lists a mirror of the configuration.
type local struct {
	mirrors.Local
	gate *gates.Gate // nil: its changes do not wait for other hosts

	// Set.build sets these, and they never change afterwards.
	title      string
	madeOf     recipe
	closed     string // why it cannot run on this host at present; empty: it can
	hung       bool   // its path did not answer when it was made
	triggerErr string // why files in triggers_dir cannot be used; empty: all can
}

func (g *group) listed() []listed {
	all := make([]listed, len(g.list))
	for i, one := range g.list {
		all[i] = one
	}
	return all
}

func (one *local) Gate() *gates.Gate { return one.gate }

func (one *local) State() state.Mirror {
	now := one.Local.State()
	one.gate.Describe(&now)
	return now
}

func (one *local) FullState() state.Full {
	now := one.Local.FullState()
	one.gate.Describe(&now.Mirror)
	return now
}

func (one *local) Ask(q filesQuestion) {
	if !q.awaited {
		return
	}
	for _, p := range q.of {
		one.Hurry(p)
	}
}
