package mirrors

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/cause"
	"syncagent/internal/pause"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// A waveGate holds the changes of one mirror until package wave lets them through. waves_ask.go puts its question to other hosts, and
// waves_answer.go answers it there, from the verdicts of the mirrors and from what waves_memory.go has recorded.

const (
	defaultHold = 10 * time.Second
	wavesAsked  = 3 * time.Second // how long hosts on a LAN have to answer
	wavesIdle   = 5 * time.Second // how often connected hosts are noted while nothing waits
	wavesLinger = 5 * time.Second // about how long a connection outlasts a cut; see seeRelayed
	wavesMargin = 5 * time.Second // for commands and questions, in each round
	wavesPaths  = 256             // in one question to a host; see pagesOf
	maxWaveText = 300             // bytes of a reason or of output from another host
)

// waves makes the gates of a host, and has what they share.
type waves struct {
	*waveNetwork
	memory *waveMemory
	claims *claims
	locks  *locks // of the host, which a gate asks who goes first
}

func newWaves(o Options, file string) *waves {
	memory := openWaveMemory(file, o.Log)
	network := &waveNetwork{Options: o}
	return &waves{waveNetwork: network, memory: memory, claims: restoreClaims(memory), locks: newLocks(network)}
}

// waveSettings are the settings of a mirror that concern its waves.
type waveSettings struct {
	Steps       wave.Steps    `json:"steps"`
	Hold        time.Duration `json:"hold"`
	Tests       uint32        `json:"tests"` // see apiv1.WaveQuestion
	ShareOutput bool          `json:"share_output,omitempty"`
	LockOnly    bool          `json:"lock_only,omitempty"` // the mirror has no waves of its own, so only the hosts of its restart lock are asked
}

// waveGate holds the changes of one mirror until enough other hosts have run them. It is the same for a mirror in the agent and for a
// service. It asks in the background, so that its methods never wait for another host. It is safe for concurrent use.
type waveGate struct {
	*waveNetwork
	waveSettings
	memory *waveMemory
	claims *claims
	locks  *locks
	dir    string       // of the mirror: its name in the memory
	aside  *waveGate    // see newGate; nil: this is such a gate
	wake   pause.Signal // of run, for both gates

	// Only the running look uses these fields, so they need no mutex.
	lookState
	asked askedChange

	// mu guards the fields below it.
	mu      sync.Mutex
	current currentChange // the change at the gate, and the decision about it
	looks   lookSchedule  // whether a look runs, and whether the next one is wanted early
	noted   notedMirror   // what the mirror has last said about itself
	parts   partTurns     // which part of a change has its turn ahead of the rest; see waves_part.go
	news    news          // what the gate tells the hosts whose guide it is; it outlasts the change by a minute
}

// currentChange is the change at a gate. Its fields give the state of the gate. arrive replaces all of them together.
type currentChange struct {
	// name is a hash of the paths and versions that wait for other hosts. It is empty if there are none.
	name string
	// queued has those versions by path, until the gate opens. Other hosts that ask are told that they wait here.
	queued map[string]record.Version
	// skips are the versions that the change has replaced before the mirror had them. The gate claims their writes, too.
	skips []mirror.Planned
	// last is the newest decision about the change.
	last decision
}

// lookSchedule says, together with decision.until, when decide starts the next look.
type lookSchedule struct {
	// running is closed when the running look ends. It is nil while no look runs.
	running chan struct{}
	// called says that the guide, or the host that stopped the change, has announced something new. It brings the next look forward,
	// and is cleared when decide starts that look.
	called bool
}

// notedMirror is what a gate knows about its mirror. Only note writes it, whatever the state of the gate.
type notedMirror struct {
	// state describes the mirror. A second gate gets only its status, template and commands.
	state state
	// lock names the mirror's restart lock, and says whether the waiting change still lacks it.
	lock lockState
}

// lookState is what one look leaves for the next, even if that is about another change.
type lookState struct {
	// turn applies the rules of the waves, and remembers the answers of other hosts. The first look creates it.
	turn *wave.Turn
	// roster lists the other hosts. Each look updates it first.
	roster roster
	// waitsSince is when the present wait began. Later writes do not restart it. It is zero from a look that finds the gate idle,
	// stopped or open, until a look begins with another change.
	waitsSince time.Time
	// reviewedAt is when a second gate last asked whether its suspended values have passed. It stays zero in a first gate.
	reviewedAt time.Time
}

// askedChange is the change that the looks ask other hosts about. It lags behind currentChange until a look begins with the new change.
// A look that finds the gate idle clears values and passes. The other fields then still describe the last change.
type askedChange struct {
	// values are the versions of the change, the newest first.
	values []mirror.Planned
	// since is when the first look at these versions began to ask.
	since time.Time
	// repeats says that the values have the same content as those they replace. Other hosts then need not have run any test with them.
	repeats bool
	// divisible says that a part of the change may have its turn first, because it has several writes and a value with a TTL.
	divisible bool
	// passes are signed statements of other hosts that they have run the change. Only large networks use them.
	passes passes
}

// decision is the result of a look.
type decision struct {
	mirror.Turn
	brief     string // Why without the files, which not every host may read
	blocker   wave.Blocker
	stoppedBy wave.Blocker // with Held: see suspendedValue.By
	unused    bool         // its turn has come, but another mirror of this host holds a part of the write
	needsLock bool         // its turn has come, but the mirror lacks its restart lock
	at, until time.Time    // when it was made, and when to look again

	passed   []mirror.Planned // a part of the change that another host has passed
	released []mirror.Planned // see mirror.Mirror.Release; decide adds it
}

// again receives when the next look is due. It is nil while one runs, and for the zero decision.
func (d *decision) again(looked <-chan struct{}) <-chan time.Time {
	if looked != nil || d.at.IsZero() && d.until.IsZero() {
		return nil
	}
	return time.After(time.Until(d.until))
}

// asideSuffix makes the name of a second gate in the memory. No directory has a zero byte.
const asideSuffix = "\x00aside"

// newGate returns nil if the changes of a mirror wait for nobody.
//
// While a change is stopped, a mirror sets values with a TTL aside and tries them on top of its last good state. They need their own
// waves, and the stopped change must keep what its gate knows. So each gate has a second one for them.
func (w *waves) newGate(dir string, s waveSettings) *waveGate {
	if len(s.Steps) == 0 {
		return nil
	}
	wake := pause.NewSignal()
	named := func(dir string) *waveGate {
		return &waveGate{waveNetwork: w.waveNetwork, memory: w.memory, claims: w.claims, locks: w.locks, waveSettings: s, dir: dir, wake: wake}
	}
	g := named(dir)
	g.aside = named(dir + asideSuffix)
	return g
}

func (s *waveSettings) hold() time.Duration { return cmp.Or(s.Hold, defaultHold) }

// run decides about the changes of a mirror in this process until ctx ends.
func (g *waveGate) run(ctx context.Context, one *Mirror) {
	var fails <-chan struct{}
	if one.template != nil {
		fails = one.template.Fails()
	}
	lock := lockGate{one: one}
	for ctx.Err() == nil {
		change, aside, lockChanged := one.Waiting(), one.WaitingAside(), one.ownLock.changes()
		now := one.state()
		now.lacksLock = lock.lacks(change, aside)
		now.changes = changes{waiting: one.valuesOf(change), aside: aside, refused: one.valuesOf(one.Refused()), unrendered: one.unrendered()}
		g.note(&now)
		d, looked := g.decide(now.waiting)
		dAside, lookedAside := g.decideAside(aside)
		lock.pass(gated{change, d.Turn, d.released, d.needsLock}, gated{aside, dAside.Turn, dAside.released, dAside.needsLock}, g.lifted())
		var mayWork <-chan time.Time // no signal tells of a pass, and the hosts that this mirror has stopped wait to hear of it
		if g.memory.get(g.dir).Announced != nil {
			mayWork = time.After(time.Second)
		}
		select {
		case <-mayWork:
		case <-lockChanged:
		case <-one.Waits():
		case <-fails:
		case <-g.wake:
		case <-looked:
		case <-lookedAside:
		case <-d.again(looked):
		case <-dAside.again(lookedAside):
		case <-ctx.Done():
		}
	}
}

// note takes in the state of the mirror, with its changes.
func (g *waveGate) note(s *state) {
	g.setMirror(*s)
	g.aside.setMirror(state{status: s.status, template: s.template, commands: s.commands})
	g.setLock(s.lockState())
	refuses := len(s.refused) > 0 && s.word() != mirror.StateHeld // a first fill that is held looks like a refusal
	g.noteClaims(s, refuses)
	if refuses && !s.failsInPlace() {
		g.memory.update(g.dir, func(m *gateMemory) bool { return m.inherit(s.refused) })
	}
	onlyEditsStay := s.status.GetCause() == cause.Edited && s.status.GetPending() == 0
	switch {
	case (s.word() == mirror.StateOK || onlyEditsStay) && s.last.Result.Ended() && !s.failsInPlace():
		g.announce(false)
		g.memory.update(g.dir, (*gateMemory).works)
		g.memory.update(g.dir, (*gateMemory).repairParts)
	case (refuses || s.failsInPlace()) && s.word() != mirror.StateSyncing:
		g.announce(true)
	}
}

func (g *waveGate) setMirror(s state) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.noted.state = s
}

// isStepped reports whether the mirror takes the steps of rollouts.
func (g *waveGate) isStepped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.noted.state.status.GetRollouts()
}

// lastVerdict returns state.last as the gate has noted it.
func (g *waveGate) lastVerdict() progress.Verdict {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.noted.state.last
}

// snapshot returns the gate at this moment, without what is in the memory. It returns nil for no gate.
func (g *waveGate) snapshot() *gateState {
	if g == nil {
		return nil
	}
	aside := g.aside.snapshot()
	g.mu.Lock()
	defer g.mu.Unlock()
	return &gateState{waveSettings: g.waveSettings, dir: g.dir, queued: g.current.queued, last: g.current.last, news: g.news, aside: aside}
}

// decideAside is decide for the values that a mirror has set aside. The second gate rests while none waits or is held.
func (g *waveGate) decideAside(waiting []mirror.Planned) (d decision, looked <-chan struct{}) {
	g.aside.mu.Lock()
	rests := len(waiting) == 0 && g.aside.current.name == ""
	g.aside.mu.Unlock()
	if rests && len(g.suspended()) == 0 {
		return d, nil
	}
	return g.aside.decide(waiting)
}

// decide returns what is known about the change that the mirror holds back, which may be none. It starts a look if one is due. While
// one runs, looked is not nil, and is closed when decide knows more.
func (g *waveGate) decide(pending []mirror.Planned) (d decision, looked <-chan struct{}) {
	now := time.Now()
	whole, err := awaitedOf(g.Store, pending, g.isStepped())
	awaited, later := g.narrow(whole)
	change := nameOfChange(awaited)
	if err == nil && g.isNew(change) {
		err = g.arrive(change, awaited, now)
	}
	if err != nil { // the agent stops
		return decision{Turn: mirror.Turn{Why: err.Error()}, until: now.Add(wavesIdle)}, nil
	}
	if len(pending) > 0 && change == "" { // see noteClaims for the case that nothing is pending
		g.claims.set(g.dir, claim{})
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if soon := g.current.last.at.Add(callGap); g.looks.called && !g.current.last.Take && soon.Before(g.current.last.until) {
		g.current.last.until = soon
	}
	hasGotLock := g.current.last.needsLock && !g.noted.lock.lacks
	if g.looks.running == nil && (hasGotLock || !now.Before(g.current.last.until)) {
		g.looks.called = false
		g.startLook(change, awaited)
	}
	d = g.current.last
	if d.Take && len(later) > 0 { // the look at a part has just ended
		d.Turn, d.until = mirror.Turn{Why: progress.WaitJustCome.String()}, now
	}
	d.released = g.parts.releasedOf(pending, whole)
	return d, g.looks.running
}

// narrow returns the versions of a change that the gate asks about, and claims the others.
func (g *waveGate) narrow(whole []mirror.Planned) (asked, later []mirror.Planned) {
	g.mu.Lock()
	defer g.mu.Unlock()
	asked, later = g.parts.narrow(whole, g.current.last.Held)
	g.claims.set(g.dir+laterSuffix, claim{writes: writesOf(later)})
	return asked, later
}

func (g *waveGate) isNew(change string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return change != g.current.name || g.current.last.at.IsZero()
}

// arrive takes in another change.
func (g *waveGate) arrive(change string, awaited []mirror.Planned, now time.Time) error {
	skips, err := skippedBy(g.Store, awaited)
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.current = currentChange{name: change, queued: versionsOf(awaited), skips: skips}
	g.current.last = decision{Turn: mirror.Turn{Take: true}, at: now}
	if change != "" {
		g.current.last.Turn = mirror.Turn{Why: progress.WaitJustCome.String()}
		g.replaceNews(news{topic: g.topic(awaited), change: awaited, at: now})
		g.claims.set(g.dir, claim{writes: writesOf(slices.Concat(awaited, skips))})
	}
	return nil
}

// startLook begins to decide about a change. The caller holds mu.
func (g *waveGate) startLook(change string, awaited []mirror.Planned) {
	looked := make(chan struct{})
	skips := g.current.skips
	started := g.start(func(ctx context.Context) {
		d := g.look(ctx, change, awaited, skips)
		g.mu.Lock()
		defer g.mu.Unlock()
		if change == g.current.name && ctx.Err() == nil {
			if d.Why != g.current.last.Why { // it is empty once the change may go live, and never has the output of a command
				g.Log.Debug("the reason of a wait in the waves has changed", "dir", g.dir, "reason", d.Why)
			}
			g.current.last, g.current.queued = d, versionsOf(awaited)
			if d.Take {
				g.current.queued = nil
			}
		}
		if ctx.Err() == nil {
			g.parts.conclude(awaited, d)
		}
		g.looks.running = nil
		close(looked)
	})
	if started {
		g.looks.running = looked
	} else {
		g.current.last.until = time.Now().Add(time.Second)
	}
}
