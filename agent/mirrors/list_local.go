package mirrors

// local lists a mirror of the configuration.
type local struct {
	Local
	gate *waveGate // nil: its changes do not wait for other hosts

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

func (one *local) Gate() *waveGate { return one.gate }

func (one *local) State() state {
	now := one.Local.State()
	one.gate.describe(&now)
	return now
}

func (one *local) FullState() fullState {
	now := one.Local.FullState()
	one.gate.describe(&now.state)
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
