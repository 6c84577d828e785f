package gates

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// A refusal names writes, and one write may reach several mirrors of a host: a site and its key. Each gate asks only about its own paths,
// so two things keep such a write whole. A host that is asked also answers for its other mirrors that have a part of the write. And the
// gates of a waiting host hold a write for as long as one of them does.

// claimKept is how long a claim counts without being repeated, unless it is held: the service may have stopped, or the mirror be paused.
// One that is held lasts for as long as its mirror is known, also over restarts. That mirror still lacks its part of the write.
const claimKept = time.Minute

// heldLook is how long a gate whose change is held may take to look again, and to get its answers.
const heldLook = wave.AskHeld + AskTimeout

// heldByAbsent is the reason of a held claim that is not repeated any more.
var heldByAbsent = holdup.Reason{Kind: holdup.WaitOtherMirrorDown}

// claim is what one gate holds back by its own decision.
type claim struct {
	writes writeSet
	ready  bool          // its waves would let them through
	held   holdup.Reason // why it will not, without names of files; zero: it waits or is ready
	by     wave.Blocker  // with held: see suspendedValue.By
	asked  time.Time     // when the look began that made it wait for another host; zero: it waits for none
	tried  bool          // with asked: that host is trying the writes
	at     time.Time

	// retries says that commands of the mirror have refused the writes, and that it tries them again with a repair: see retries.go.
	retries bool

	// repairs are the writes with which the mirror has failed before the change that waits now.
	repairs writeSet

	// undecided are those of the writes that the gate had stopped before its present wait. A later change that waits may be no repair,
	// and the mirror may end before the gate finds out.
	undecided writeSet
}

// stopped returns the writes that stay held if the claim is not repeated.
func (c claim) stopped() writeSet {
	if !c.held.IsZero() {
		return c.writes
	}
	return c.undecided
}

// writeSet has writes by their names. Nobody changes it.
type writeSet map[string]bool

func writesOf(change []mirror.Planned) writeSet {
	writes := writeSet{}
	for _, p := range change {
		if !p.Version.IsZero() {
			writes[p.Version.Write.String()] = true
		}
	}
	return writes
}

func (w writeSet) without(other writeSet) writeSet {
	rest := maps.Clone(w)
	maps.DeleteFunc(rest, func(write string, _ bool) bool { return other[write] })
	return rest
}

func (w writeSet) overlaps(other writeSet) bool { return len(w.without(other)) < len(w) }

// claims has those of all gates of a host. It is safe for concurrent use.
type claims struct {
	mu      sync.Mutex
	byGate  map[string]claim
	checked map[string]checkedWrites // by gate
}

// restoreClaims returns those that were held when the agent ended.
func restoreClaims(memory *waveMemory) *claims {
	all := &claims{byGate: map[string]claim{}, checked: map[string]checkedWrites{}}
	for gate, writes := range memory.get(ofHost).Held {
		all.byGate[gate] = claim{writes: writes, held: heldByAbsent}
	}
	return all
}

// set replaces the claim of a gate. One without writes is none.
func (all *claims) set(gate string, c claim) {
	all.mu.Lock()
	defer all.mu.Unlock()
	c.at = time.Now()
	if !c.ready && c.held.IsZero() {
		c.undecided = maps.Clone(all.byGate[gate].stopped())
		maps.DeleteFunc(c.undecided, func(write string, _ bool) bool { return !c.writes[write] })
	}
	all.byGate[gate] = c
}

// setChecked replaces what the mirror of a gate has checked.
func (all *claims) setChecked(gate string, c checkedWrites) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.checked[gate] = c
	if len(c.writes) == 0 {
		delete(all.checked, gate)
	}
}

// wasChecked reports whether a mirror with a lock has passed its check with a write of a change.
func (all *claims) wasChecked(lock string, change []mirror.Planned) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, c := range all.checked {
		if c.lock == lock && slices.ContainsFunc(change, func(p mirror.Planned) bool { return c.writes[p.Version.Write.String()] }) {
			return true
		}
	}
	return false
}

// stops reports whether a gate has stopped the write of a version.
func (all *claims) stops(p mirror.Planned) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, c := range all.byGate {
		if !c.held.IsZero() && c.writes[p.Version.Write.String()] {
			return true
		}
	}
	return false
}

// repairsBeside reports whether another mirror than that of a gate has failed with one of some writes, and waits with what replaces it.
func (all *claims) repairsBeside(gate string, writes writeSet) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	for name, c := range all.byGate {
		if mirrorOf(name) != mirrorOf(gate) && c.repairs.overlaps(writes) {
			return true
		}
	}
	return false
}

// expire ends the claims that count no more, given the states of all mirrors. It returns the writes that are stopped, by gate.
func (all *claims) expire(mirrors []gatedState) (held map[string]writeSet) {
	all.mu.Lock()
	defer all.mu.Unlock()
	held = map[string]writeSet{}
	for gate, c := range all.byGate {
		known := slices.ContainsFunc(mirrors, func(m gatedState) bool { return m.gate != nil && m.gate.dir == mirrorOf(gate) })
		silent, stopped := time.Since(c.at) > claimKept, c.stopped()
		switch {
		case len(c.writes) == 0, !known, silent && len(stopped) == 0:
			delete(all.byGate, gate)
		case len(stopped) > 0:
			held[gate] = stopped
			if silent {
				all.byGate[gate] = claim{writes: stopped, held: heldByAbsent}
			}
		}
	}
	return held
}

func (all *claims) isEmpty() bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return len(all.byGate) == 0
}

// UpdateClaims ends the claims that count no more, and saves those that are held.
func (h *Host) UpdateClaims() {
	var held map[string]writeSet
	if !h.claims.isEmpty() { // the states of all mirrors are too costly for every second
		held = h.claims.expire(h.states())
	}
	h.memory.update(ofHost, func(m *gateMemory) bool {
		changed := !maps.EqualFunc(m.Held, held, maps.Equal)
		m.Held = held
		return changed
	})
}

// mirrorOf returns the name of the first gate of the mirror that a claim belongs to.
func mirrorOf(claim string) string {
	dir, _, _ := strings.Cut(claim, "\x00")
	return dir
}

// blocking returns the claim of another gate that keeps a gate from taking its change, and a write of that change by which they are
// linked. Gates are also linked through third ones. A claim that is held comes first, and then one that another host tries. One that
// is only held by the failed check of some hosts does not count: see checkedApart. Nor does the refusal of a write with which the gate's
// own mirror has failed, too.
func (all *claims) blocking(gate string, apart map[wave.ID]bool, failed writeSet) (blocks claim, by string, found bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	rest, linked := maps.Clone(all.byGate), map[string]string{} // write -> the gate's own write that leads to it
	for write := range rest[gate].writes {
		linked[write] = write
	}
	maps.DeleteFunc(rest, func(name string, _ claim) bool { return mirrorOf(name) == mirrorOf(gate) }) // a mirror splits no write itself
	if len(all.byGate[gate+laterSuffix].writes) > 0 {                                                  // two gates with different parts would wait for each other
		maps.DeleteFunc(rest, func(name string, _ claim) bool { return strings.HasSuffix(name, laterSuffix) })
	}
	for name, other := range rest {
		if other.retries {
			other.writes = other.writes.without(failed)
			rest[name] = other
		}
	}
	for grown := true; grown; {
		grown = false
		for name, other := range rest {
			own, shares := other.linkIn(linked)
			if !shares {
				continue
			}
			delete(rest, name)
			grown = true
			for write := range other.writes {
				if _, known := linked[write]; !known {
					linked[write] = own
				}
			}
			weighsMore := blocks.held.IsZero() && (!blocks.tried || !other.held.IsZero())
			if !other.ready && !isCheckOf(apart, other.by) && weighsMore {
				blocks, by, found = other, own, true
			}
		}
	}
	return blocks, by, found
}

func (c claim) linkIn(linked map[string]string) (own string, shares bool) {
	for write := range c.writes {
		if own, shares = linked[write]; shares {
			break
		}
	}
	return own, shares
}

// refusalSuffix makes the name of the claim on what a mirror has refused itself.
const refusalSuffix = "\x00refused"

// laterSuffix makes the name of the claim on the rest of a change, while a gate asks about a part of it.
const laterSuffix = "\x00later"

// noteClaims has the other gates of the host hold the writes that this mirror has refused or cannot render, and ends the claims on what waits
// no more. A mirror that starts or does not run has not compared its files with the store, so its claims stay.
func (g *Gate) noteClaims(s *state.Full, refuses bool) {
	lacks := s.Unrendered
	if len(lacks) > 0 {
		skips, _ := skippedBy(g.Store, lacks) // it fails only when the agent stops
		lacks = slices.Concat(lacks, skips)
	}
	if refuses {
		lacks = slices.Concat(lacks, s.Refused)
	}
	if len(lacks) > 0 {
		why := holdup.Reason{Kind: holdup.WaitOtherMirrorFailed}
		g.claims.set(g.dir+refusalSuffix, claim{writes: writesOf(lacks), held: why, retries: len(s.Unrendered) == 0})
	}
	if !s.Runs() || s.Word() == mirror.StateStarting {
		return
	}
	if len(lacks) == 0 {
		g.claims.set(g.dir+refusalSuffix, claim{})
	}
	if len(s.Waiting) == 0 {
		g.claims.set(g.dir, claim{})
	}
	if len(s.Aside) == 0 {
		g.claims.set(g.aside.dir, claim{})
	}
}

// withOtherGates returns the decision about a change, given the gate's own and its verdict. The first host waits only for one more look of
// a gate that waits, since the turns of both may depend on this one, and for the verdict of a host that is already trying the other part.
// Lacks has the change, and the versions that it skips.
func (g *Gate) withOtherGates(own decision, v wave.Verdict, lacks []mirror.Planned) decision {
	mine := claim{writes: writesOf(lacks), ready: v.Take, repairs: g.failedWrites()}
	if v.Held {
		mine.held, mine.by = own.Why.Brief(), own.stoppedBy
	} else if !v.Take && v.Step > 0 {
		mine.asked, mine.tried = own.at, v.Why.Kind == holdup.WaitTrying
	}
	g.claims.set(g.dir, mine)
	other, by, blocked := g.claims.blocking(g.dir, g.checkedApart(lacks), mine.repairs)
	outdated := g.awaitsLook(v, other)
	awaitsVerdict := other.tried && !g.LockOnly
	switch {
	case !blocked, v.Held:
		return own
	case !other.held.IsZero() && !g.mayRepair(other, lacks[0]):
		own.stoppedBy, own.unused = other.by, v.Take
		own.Turn = mirror.Turn{Held: true, Why: other.held, Culprit: pathOfWrite(lacks, by)}
	case v.Take && (v.Step > 1 || !other.held.IsZero() || outdated || awaitsVerdict):
		own.Turn = mirror.Turn{Why: holdup.Reason{Kind: holdup.WaitOtherMirror}}
	}
	return own
}

// awaitsLook reports whether a gate whose turn has come must let the gate of another claim ask once more. The turn may have come because
// an earlier host has just refused the other part of the write, and so leaves out this one. Only the other gate can learn that.
func (g *Gate) awaitsLook(v wave.Verdict, other claim) bool {
	if !v.Take || other.asked.IsZero() {
		g.turnSince = time.Time{}
		return false
	}
	g.turnSince = cmp.Or(g.turnSince, time.Now())
	return !other.asked.After(g.turnSince) && time.Since(g.turnSince) < heldLook
}

// mayRepair reports whether a change may end a held claim that knows nothing of its newest write. The other gate learns that only
// after the first host has passed. Until then the change waits: if it were held, --wait would fail for the repair.
func (g *Gate) mayRepair(other claim, newest mirror.Planned) bool {
	return !other.writes[newest.Version.Write.String()] && time.Since(g.waitsSince) < g.HoldTime()+wavesMargin+heldLook
}

func pathOfWrite(change []mirror.Planned, write string) string {
	i := slices.IndexFunc(change, func(p mirror.Planned) bool { return p.Version.Write.String() == write })
	if i < 0 {
		return ""
	}
	return change[i].Path
}

// otherParts returns the versions that the writes of a change have led to in other mirrors, the newest first, and for each of their paths
// a path of the change that came with the same write.
func otherParts(change []mirror.Planned, others []gatedState) (parts []mirror.Planned, ownPaths map[string]string) {
	byWrite, ownPaths := map[record.ID]string{}, map[string]string{}
	for _, p := range slices.Backward(change) {
		byWrite[p.Version.Write] = p.Path
	}
	delete(byWrite, record.ID{})
	for _, m := range others {
		now := m.gate.versions()
		for _, reached := range m.reachedBy(now) {
			own, linked := byWrite[reached.Version.Write]
			if linked && ownPaths[reached.Path] == "" && !now[reached.Path].IsZero() {
				parts, ownPaths[reached.Path] = append(parts, mirror.Planned{Path: reached.Path, Version: now[reached.Path]}), own
			}
		}
	}
	state.SortNewestFirst(parts)
	return state.Remembered(parts), ownPaths
}

// versions returns those that wait at the two gates of a mirror, and at other paths those that they have let through.
func (g *gateState) versions() map[string]record.Version {
	versions := map[string]record.Version{}
	for _, lane := range []*gateState{g, g.aside} {
		for _, p := range lane.Tried.list() {
			versions[p.Path] = p.Version
		}
		maps.Copy(versions, lane.queued)
	}
	return versions
}

// reachedBy returns the versions whose writes a mirror answers for, given those of its gates. A refused one counts until what has replaced it
// passes. Of a mirror that has been failing, only the first such version counts: nothing tells whether other hosts run the later ones.
func (s *gatedState) reachedBy(now map[string]record.Version) (reached []progress.PathVersion) {
	if s.gate.FailsAt != "" {
		return savedChange{s.gate.FailsAt: s.gate.FailsVersion}.list()
	}
	for path, v := range now {
		reached = append(reached, progress.PathVersion{Path: path, Version: v})
	}
	if s.Last.Result == progress.ResultRefused {
		reached = append(reached, s.gate.Tried.list()...)
	}
	return reached
}

// withOtherParts returns the answer about a change, given the answer about the other parts of its writes. The mirrors have their
// files for the change.
func withOtherParts(own, other wave.Answer, mirrors []gatedState) wave.Answer {
	switch {
	case own.Kind == wave.Refused && !outranks(other, own):
	case other.Kind == wave.Refused, own.Kind == wave.Healthy && other.Obstacle.Refused:
		other.Partial = own.Partial
		return other
	case other.Kind == wave.Waits && keptAllTexts(mirrors): // this host has had no turn, and may be waiting for the one that asks
	case own.Kind == wave.Healthy && (other.Kind == wave.Tries || other.Kind == wave.Waits):
		return wave.Answer{Kind: wave.Tries, Partial: own.Partial, For: other.For}
	}
	return own
}

// keptAllTexts reports whether the versions that some mirrors were asked about have altered none of their files.
func keptAllTexts(mirrors []gatedState) bool {
	altered := func(f state.File) bool { return f.Mirrored && !f.SameText }
	return !slices.ContainsFunc(mirrors, func(m gatedState) bool { return slices.ContainsFunc(m.files, altered) })
}
