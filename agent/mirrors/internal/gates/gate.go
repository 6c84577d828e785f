package gates

import (
	"sync"
	"time"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// This file defines the wave gate: its states, its invariants and its fields. decide.go has the transitions, and look.go
// lists which function decides each reason to wait.
//
// With waves, a change goes live on a few hosts first. On the others it waits at a gate until those hosts have run it without an error.
//
// # Terms
//
//	change       the versions of values that the store has, and the files of a mirror lack
//	write        the versions that were stored together. One write may reach several mirrors of a host
//	look         one round in which a gate asks other hosts how far they are with its change. It ends with a decision
//	claim        a gate's note to the other gates of its host that it keeps some writes back. They then keep their parts back, too
//	guide        in a large network, a neighbour that waits with the same change and comes earlier in the order of hosts.
//	             A gate asks only its guide, so that not all hosts dial the first ones
//	news         what a guide tells the hosts behind it: whom it waits for and why, and who has run the change
//	second gate  each mirror has two gates. While the first is stopped, values with a TTL go through the second one
//	suspended    said of a value that the second gate has stopped. It leaves that gate, so that later values can pass
//
// # States
//
// The state is not stored. It follows from two fields of Gate.current: the name of the change, and the last decision.
//
//	state       name   last        meaning
//	new         empty  zero        no change has arrived yet, not even an empty one
//	idle        empty  Take        nothing waits for other hosts
//	waiting     set    no flag     it is not this host's turn yet, or the others cannot be asked
//	stopped     set    Held        waiting alone will not help, as after a refusal elsewhere. status shows "held"
//	needs lock  set    needsLock   it is this host's turn, but the mirror lacks its restart lock
//	open        set    Take        the change may go live
//
// Only two events change the state:
//
//	arrive  the mirror has another change:       any state -> waiting, or idle if that change is empty
//	adopt   a look at the current change ends:   waiting, stopped, needs lock or open -> any of these four
//
// So no state is final. A stopped gate keeps looking, because a retry may succeed on the host that refused. An open gate becomes idle
// once the mirror has applied or refused the change. After a restart every gate is new, and its first look at a change recalls from the
// memory which host was in the way.
//
// # Invariants
//
//   - At most one of Take, Held and needsLock is set in a decision.
//   - current.queued has the versions of the change while the gate is waiting, is stopped or needs the lock. Otherwise it is empty.
//   - current.last is about current.name. The decision of a look at another change never replaces it.
//   - At most one look runs, and it runs exactly while looks.running is not nil. It may run in any state but new: an idle gate looks,
//     too, in order to know which hosts were connected just before a change came.
//   - The maps and lists in current and news are replaced, never changed. So a snapshot can share them.
//   - Nobody reads the store, writes the memory or waits for another host with mu locked. Nobody locks the mu of two gates at once.

// Gate keeps the changes of one mirror waiting until enough other hosts have run them. It lives in the agent, even if the mirror
// runs in another process. It is safe for concurrent use.
type Gate struct {
	// NewGate sets these fields, and they never change. All gates of the host share the first three.
	*waveNetwork                    // carries questions to other hosts
	memory             *waveMemory  // has what the gate must still know after a restart
	claims             *claims      // has the claims of all gates of the host
	state.WaveSettings              // are the mirror's settings, such as its steps
	dir                string       // names the gate in memory and claims: the mirror's directory, with asideSuffix for a second gate
	aside              *Gate        // is the mirror's second gate; nil in that gate itself
	wake               pause.Signal // makes a directCarrier begin the next round; both gates of a mirror share it

	// Only the running look uses these fields, so they need no mutex.
	lookState             // lasts as long as the gate
	asked     askedChange // lasts as long as one change

	// mu guards the fields below it.
	mu      sync.Mutex
	current currentChange // is the change at the gate, and the decision about it
	looks   lookSchedule  // says whether a look runs, and whether the next one is wanted early
	noted   notedMirror   // is what the mirror has last said about itself
	parts   partTurns     // says which part of a change goes first, if values come faster than the waves pass
	news    news          // is what the gate says as a guide. An idle gate keeps the news of its last change for a minute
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

// notedMirror is what a gate knows about its mirror. Only Note writes it, whatever the state of the gate.
type notedMirror struct {
	// state describes the mirror. A second gate gets only its status and what it is made of.
	state state.Mirror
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
	// turnSince is since when it has been this host's turn while another gate waits for other hosts; see awaitsLook. Else it is zero.
	turnSince time.Time
	// turnWasUnused says that it was this host's turn at the last look, but another gate stopped the change.
	turnWasUnused bool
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

// decision says what a mirror is to do with the change at its gate. Each look makes one.
type decision struct {
	// Turn is the part for the mirror: Take, Held or neither, and Why it must wait.
	mirror.Turn
	// at is when the decision was made, and until is when the next look is due.
	at, until time.Time

	// These fields are for a change that is waiting or stopped.

	// blocker is the host that this gate waits for, or that has refused its change. It is zero if there is no such host.
	blocker wave.Blocker
	// passed is a part of the change that another host has already run, and that may go first. It is usually empty.
	passed []mirror.Planned

	// These fields are for a stopped change.

	// stoppedBy is the host that has stopped the change. It differs from blocker if the stop comes from the claim of another gate,
	// and is zero if the mirror of that gate has refused the write itself, or does not run.
	stoppedBy wave.Blocker
	// unused says that it is this host's turn, but the claim of another gate stops the change. Other hosts must not wait for this one.
	unused bool

	// needsLock says that it is this host's turn, but the mirror lacks its restart lock.
	needsLock bool

	// released are pending values that have had their turn, and need not wait for newer ones. Only the copy that decide returns has them.
	released []mirror.Planned
}

// isSecond reports whether this is the second gate of its mirror.
func (g *Gate) isSecond() bool { return g.aside == nil }

// takesRollouts reports whether the mirror follows the steps of rollouts. The values of a rollout then skip its waves.
func (g *Gate) takesRollouts() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.noted.state.Status.GetRollouts()
}

// paces returns the further waves that the mirror's change must keep to.
func (g *Gate) paces() []wave.Pace {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.noted.state.Paces
}

// lastVerdict returns how the check, commands and probe of the mirror's last change have ended. It is zero for a second gate.
func (g *Gate) lastVerdict() progress.Verdict {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.noted.state.Last
}

// snapshot returns a copy of the gate and its second gate, for status and for answers to other hosts. It does not read the memory.
// It returns nil for a nil gate.
func (g *Gate) snapshot() *gateState {
	if g == nil {
		return nil
	}
	aside := g.aside.snapshot()
	g.mu.Lock()
	defer g.mu.Unlock()
	return &gateState{WaveSettings: g.WaveSettings, dir: g.dir, queued: g.current.queued, last: g.current.last, news: g.news, aside: aside}
}

// Name returns the name that the gate was made with.
func (g *Gate) Name() string { return g.dir }

// HeldBack reports whether the change at the gate is stopped, and why. A nil gate stops nothing.
func (g *Gate) HeldBack() (why holdup.Reason, held bool) {
	if g == nil {
		return why, false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.current.last.Why, g.current.last.Held
}
