package step

import (
	"maps"
	"sync"
	"sync/atomic"

	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/journal"
)

// Turn is mirror.Turn, or the confirmation of an operator; see mirror.Mirror.ConfirmChange.
type Turn struct {
	Take      bool
	Confirmed bool
	Held      bool
	Why       holdup.Reason
	Culprit   string
}

// Planned is mirror.Planned.
type Planned struct {
	Path    string
	Version record.Version
	Had     record.Version
}

// Pending is the change that is not live because it waits for its turn or was refused. The zero value is none. Nobody changes Files.
type Pending struct {
	Files    map[string]Planned // by relative path
	Refused  bool
	Decision Turn // about exactly these versions

	madeOf func() Values // of a composed file; else nil
}

// VersionOf returns the version that a value has in the pending text of a composed file. Known is false for other changes.
func (p Pending) VersionOf(path string) (v record.Version, known bool) {
	if p.madeOf == nil {
		return v, false
	}
	return p.madeOf()[path], true
}

// Waiting returns the files that wait for their turn.
func (p Pending) Waiting() map[string]Planned {
	if p.Refused {
		return nil
	}
	return p.Files
}

// is reports whether a change has the same versions.
func (p Pending) is(files map[string]Planned) bool {
	return len(files) > 0 && maps.EqualFunc(p.Files, files, func(a, b Planned) bool { return a.Version == b.Version })
}

// Gate is where a change waits until somebody decides about it. It outlives the sessions of a mirror.
type Gate struct {
	Changed chan struct{} // receives after Pending has other files or values, or they were refused
	Aside   *Gate         // for the values that are set aside, by the source's paths; it has no Aside of its own
	decided chan struct{}

	// Only steppers use these, one after the other.
	behind        map[string]bool // see Stepper.noteBehind
	refillRefused bool            // see Stepper.goBack

	changing atomic.Pointer[[]Planned] // see Stepper.noteValues
	retry    atomic.Bool               // see AskRetry

	mu      sync.Mutex
	open    bool
	pending Pending
	cleared map[string]Planned // the last change that was let through
	final   bool               // an operator has confirmed it
	asked   map[string]Planned // see Unproven
	trying  bool               // see OnTrial
	aside   map[string]Aside   // see SetAside
	refused refusedValues      // see RefusalOf
	turns   valueSet           // see Release
	lifted  valueSet           // see LiftHolds
	top     Values             // see IsLeaving
	madeOf  string             // of the planned text
	planned func() Values      // see HasPlanned; nil: no plan was about a composed file
}

// NewGate returns a Gate that wakes decided after each decision.
func NewGate(decided chan struct{}) *Gate {
	g := &Gate{Changed: make(chan struct{}, 1), decided: decided}
	g.Aside = &Gate{Changed: g.Changed, decided: decided}
	return g
}

// GateView is a Gate at one instant. Nobody may change its maps and lists.
type GateView struct {
	Pending  Pending
	Aside    Pending            // of Gate.Aside
	OnTrial  map[string]Planned // see Gate.OnTrial
	Changing []Planned          // see Stepper.noteValues
	Verdicts journal.Standing
}

// View returns both gates, and the verdicts that a journal has at the same instant. The journal may be nil. View does not wait for the disk.
func (g *Gate) View(j *journal.Journal) GateView {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.Aside.mu.Lock()
	defer g.Aside.mu.Unlock()
	v := GateView{Pending: g.pending, Aside: g.Aside.pending}
	if g.trying {
		v.OnTrial = g.asked
	}
	if values := g.changing.Load(); values != nil {
		v.Changing = *values
	}
	if j != nil {
		v.Verdicts = j.Standing()
	}
	return v
}

// SetAside returns the values that are set aside, by the source's paths. Nobody may change the map.
func (g *Gate) SetAside() map[string]Aside {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.aside
}

func (g *Gate) setAside(values map[string]Aside) {
	if len(values) == 0 {
		g.Aside.clear()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !maps.Equal(g.aside, values) {
		pause.Wake(g.Changed)
	}
	g.aside = values
}

// HasPlanned reports whether the last plan for a composed file knew a version of one of its values. Before the first plan it returns true.
func (g *Gate) HasPlanned(path string, v record.Version) bool {
	g.mu.Lock()
	planned := g.planned
	g.mu.Unlock()
	return planned == nil || planned()[path] == v
}

// IsLeaving reports whether the last plan takes a value out of a composed file without a turn, as it does after an expiry.
func (g *Gate) IsLeaving(path string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	v, named := g.top[path]
	return named && v.IsZero()
}

// setPlanned takes in the values of the planned text, and parts.top.
func (g *Gate) setPlanned(madeOf string, top Values) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if madeOf != g.madeOf && len(g.pending.Files) > 0 { // the waves judge its values, even if the text is the same
		pause.Wake(g.Changed)
	}
	g.top, g.madeOf = top, madeOf
	g.planned = sync.OnceValue(func() Values { return ParseValues(madeOf) }) // about most plans, nobody asks
}

// Pending returns the change that is not live.
func (g *Gate) Pending() Pending {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pending
}

// Unproven returns the change that has not succeeded: it is pending, or commands judge it at this moment. Nobody may change the map.
func (g *Gate) Unproven() map[string]Planned {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.asked
}

// OnTrial returns the change that commands judge at this moment. Nobody may change the map.
func (g *Gate) OnTrial() map[string]Planned {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.trying {
		return nil
	}
	return g.asked
}

func (g *Gate) setTrying(trying bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.trying = trying
}

// Open lets every change through from now on.
func (g *Gate) Open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open = true
	pause.Wake(g.decided)
}

// AskRetry carries out mirror.Decision.Retry.
func (g *Gate) AskRetry() {
	g.retry.Store(true)
	g.wake()
}

// wake asks for another pass.
func (g *Gate) wake() { pause.Wake(g.decided) }

// Decide says what to do about the pending change. It does nothing if that has other versions by now. Only a confirmation overrides a
// refusal, or an earlier decision to take the change.
func (g *Gate) Decide(files map[string]Planned, t Turn) {
	t.Confirmed = t.Confirmed && t.Take
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.Held {
		g.turns = nil
	}
	p := &g.pending
	if p.is(files) && p.Decision != t && (t.Confirmed || !p.Refused && !p.Decision.Take) {
		p.Decision = t
		pause.Wake(g.decided)
	}
}

// Release takes mirror.Ruling.Released, after Decide. Nobody may change the map afterwards.
func (g *Gate) Release(values map[string]Planned) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(values) == 0 || len(g.pending.Waiting()) == 0 || maps.Equal(g.turns, values) {
		return
	}
	g.turns = values
	if !g.pending.Decision.Take { // else a pass is due already
		pause.Wake(g.decided)
	}
}

func (g *Gate) releasedValues() valueSet {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.turns
}

// LiftHolds takes mirror.Decision.Lifted. Nobody may change the map afterwards.
func (g *Gate) LiftHolds(values map[string]Planned) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(values) > 0 && !maps.Equal(g.lifted, values) {
		pause.Wake(g.decided)
	}
	g.lifted = values
}

// isLifted reports whether LiftHolds names a value, or a delete at its path.
func (g *Gate) isLifted(p Planned) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	named, ok := g.lifted[p.Path]
	return ok && (p.Version.IsZero() || p.Version == named.Version)
}

// ask returns the decision about a change, and what is pending from now on. Own is the caller's decision; the zero value is none. What
// is left of a change that was let through passes again. If anything is added to it, all of it waits.
func (g *Gate) ask(files map[string]Planned, refused bool, own Turn) (Turn, Pending) {
	g.mu.Lock()
	defer g.mu.Unlock()
	t := Turn{Why: holdup.Reason{Kind: holdup.WaitJustCome}}
	if g.pending.is(files) {
		t = g.pending.Decision
	} else if own.Held {
		t = own
	}
	if !t.Confirmed && (own.Take || g.open || g.hasCleared(files)) {
		t = Turn{Take: true, Confirmed: own.Confirmed}
	}
	next := Pending{Files: files, Refused: refused, Decision: t}
	if t.Confirmed || t.Take && !refused {
		g.final = t.Confirmed || g.final && g.hasCleared(files)
		g.cleared, next = files, Pending{}
		if g.pending.Refused && g.pending.is(files) { // it counts as refused until it has succeeded
			next = Pending{Files: files, Refused: true}
		}
	}
	g.asked = files
	g.set(next)
	return t, next
}

func (g *Gate) hasCleared(files map[string]Planned) bool {
	for path, next := range files {
		if had, ok := g.cleared[path]; !ok || had.Version != next.Version {
			return false
		}
	}
	return true
}

// endTurn notes whether some files of the last change could not be written. These wait again, unless they were confirmed.
func (g *Gate) endTurn(partial bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if partial && !g.final {
		g.cleared, g.turns = nil, nil
	}
}

// clear says that no change is pending.
func (g *Gate) clear() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.asked, g.turns, g.refused = nil, nil, refusedValues{}
	g.set(Pending{})
}

func (g *Gate) set(p Pending) {
	if !maps.Equal(g.pending.Files, p.Files) || g.pending.Refused != p.Refused {
		pause.Wake(g.Changed)
	}
	p.madeOf = g.planned
	g.pending = p
}
