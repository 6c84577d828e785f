package gates

import (
	"cmp"
	"slices"
	"time"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// This file answers the question of the waves from the states of the mirrors. It does no I/O and changes nothing. A success is only
// ever read from a verdict.

// outcome is what one mirror has made of one version.
type outcome uint8

const (
	untested  outcome = iota // it has not tried it in its waves, and will not
	unwritten                // it has had its turn or cannot use it, and no command has seen the file
	behind                   // it has not come to it yet
	queued                   // it waits at the gate
	trying
	healthy
	refused
)

// inquiry is the question of another host, with all that is needed to answer it besides the states.
type inquiry struct {
	change     []mirror.Planned    // the newest version first
	tests      uint32              // of the asking mirror
	template   string              // digest of its template; empty: it has none, or does not say
	definition progress.Definition // of the asking mirror
	commands   map[string]bool     // the paths after whose change it runs a command
	aside      bool                // it has set the change aside, behind a stopped one

	replaces map[string]record.Version // below {self}: by path, the version that was asked about, if change has a later one in its place

	skipped  writeSet                // the writes that the asking host has never run, see skippedBy; only if a mirror fails
	stored   map[string]state.Stored // the paths of the change, and those that the gates name
	expiring map[string]bool         // see expiringOf; only if a mirror keeps a refused change out of its files
	now      time.Time
}

// gateState is the gate of a mirror at one moment.
type gateState struct {
	state.WaveSettings
	dir    string
	rounds int // of its waves in this network
	queued map[string]record.Version
	last   decision
	news   news
	aside  *gateState // of its second gate

	gateMemory // only in the states for an answer, since the memory may wait for the disk
}

// duration returns how long a good change takes until it is on all hosts.
func (g *gateState) duration() time.Duration {
	return time.Duration(g.rounds) * (g.HoldTime() + wavesMargin)
}

// of returns the state of the gate that a version goes through.
func (g *gateState) of(p mirror.Planned, f *state.File) *gateState {
	if g.queued[p.Path] == p.Version {
		return g
	}
	wasAside := g.aside.Tried[p.Path] == p.Version.String() && g.Tried[p.Path] != p.Version.String()
	if f.Aside || wasAside || g.aside.queued[p.Path] == p.Version {
		return g.aside
	}
	return g
}

// refusedSameText reports whether a template has refused its present text with an earlier version of a path. A version that leaves
// the text as it is never comes to the gate, and must not end the refusal.
func (g *gateState) refusedSameText(path string, f *state.File) bool {
	clearly := f.Next.Result == progress.ResultRefused && f.Next.Failure != progress.FailureUnclear && !f.Next.Failure.WasDown()
	return g.Tests&state.TestsTemplate != 0 && g.Tried[path] != "" && !f.Fault.IsZero() && !f.Kind.Holds() && clearly
}

// finding is what one mirror has made of one path of the change.
type finding struct {
	outcome outcome
	verdict progress.Verdict // with healthy and refused, and with untested if the version is in place
}

// isFinished reports whether nobody has to wait for this mirror any more.
func (f finding) isFinished(g *gateState, now time.Time) bool {
	if f.outcome == healthy {
		return now.Sub(g.healthySince(f.verdict, now)) >= g.HoldTime()
	}
	return f.outcome == untested || f.outcome == unwritten
}

// healthySince returns since when a version with a pass has run without an error.
func (g *gateState) healthySince(v progress.Verdict, now time.Time) time.Time {
	since := cmp.Or(v.Since, now)
	if v.Tests.Has(progress.TestProbe) { // the probe runs during the hold, not before it
		return since.Add(-g.HoldTime())
	}
	return since
}

// evidence collects the findings of all mirrors of this host.
type evidence struct {
	inquiry
	answersFor progress.Definition // see inquiry.definitionAmong
	seen       map[outcome]bool
	proves     map[string]bool // paths that a mirror tries, or has passed, with the tests of the asking one
	ran        map[string]bool // paths that a mirror has passed, with any tests: if they prove nothing, the asking host is next
	open       map[string]bool // paths that a mirror has yet to finish with, or to run for its hold
	refusal    wave.Answer
	refuser    *gatedState
	earlier    wave.Answer   // see addEarlierRefusal
	harm       string        // the fault of a mirror whose service may be down because of an earlier part of the change
	wasDown    bool          // the service of a mirror was down before any part of it
	busy       bool          // see inquiry.isBusy
	soaks      bool          // a mirror has passed a part of the change, and its hold is not over
	tries      time.Duration // see gatedState.triesFor; the longest of all mirrors, with the hold
	blocker    wave.Blocker
	healthy    time.Time // since when all that are healthy have been
	hosts      int
}

// summarize returns the answer of this host, and the mirror that refused the change, if one did.
func (q inquiry) summarize(mirrors []gatedState) (reply, *gatedState) {
	e := evidence{inquiry: q, seen: map[outcome]bool{}, proves: map[string]bool{}, ran: map[string]bool{}, open: map[string]bool{}}
	e.answersFor = q.definitionAmong(mirrors)
	for i := range mirrors {
		e.add(&mirrors[i])
	}
	a := wave.Answer{Kind: wave.NotParticipating}
	// A host that said it waits would let an earlier one take the part that is still in its hold. But it must pass on a refusal.
	triesPart := e.busy || (e.soaks && !e.blocker.Refused && e.earlier.Path == "")
	switch {
	case e.refuser != nil:
		a = e.refusal
	case triesPart && (e.seen[behind] || e.seen[queued]):
		a.Kind, a.For = wave.Tries, e.tries
	case e.seen[behind]:
		a.Kind = wave.Waits
	case e.seen[queued]:
		a.Kind, a.Queued, a.Obstacle = wave.Waits, true, e.blocker
		a.Path, a.Grounds = e.earlier.Path, e.earlier.Grounds
	case e.seen[trying]:
		a.Kind, a.For = wave.Tries, e.tries
	case e.seen[healthy]:
		a.Kind, a.For, a.Hosts = wave.Healthy, max(e.now.Sub(e.healthy), time.Millisecond), e.hosts
	case e.harm != "":
		a.Fault, a.Grounds = e.harm, progress.FailureUnclear
	case e.wasDown:
		a.Grounds = progress.FailureDownBefore
	case e.seen[unwritten]:
		a.Queued = true
	}
	a.Partial = len(e.proves) < len(e.change)
	a.Definition = e.answersFor
	return reply{Answer: a, passed: e.passed()}, e.refuser
}

// definitionAmong returns the definition that this host answers with: that of the asking mirror if one with a file of the change has it,
// or else that of the first such mirror of the same kind. The asking host decides whether a pass with another definition counts.
func (q inquiry) definitionAmong(mirrors []gatedState) (first progress.Definition) {
	for _, m := range mirrors {
		sameKind := m.gate.Tests&q.tests&(state.TestsMirror|state.TestsTemplate) != 0
		if !sameKind || !slices.ContainsFunc(m.files, func(f state.File) bool { return f.Mirrored }) {
			continue
		}
		if m.Definition.Same(q.definition) {
			return m.Definition
		}
		first = cmp.Or(first, m.Definition)
	}
	return first
}

// passed returns reply.passed.
func (e *evidence) passed() (paths []string) {
	for _, p := range e.change {
		if e.ran[p.Path] && !e.open[p.Path] {
			paths = append(paths, p.Path)
		}
	}
	return paths
}

// add adds one mirror.
func (e *evidence) add(m *gatedState) {
	g, found := m.gate, e.findings(m)
	busy := e.isBusy(m, found)
	oldest := e.oldestRefusal(m, found)
	if oldest >= 0 {
		p, f := e.change[oldest], &m.files[oldest]
		if !e.addRefusal(m, g.of(p, f), p, found[oldest].verdict) {
			return
		}
	}
	e.addEarlierRefusal(m, found)
	e.busy = e.busy || busy
	if busy || slices.ContainsFunc(found, func(f finding) bool { return f.outcome == trying }) {
		e.tries = max(e.tries, m.triesFor(e.now))
	}
	for i, f := range found {
		e.seen[f.outcome] = true
		if path := e.change[i].Path; !m.files[i].Unchecked && e.counts(path, f, m) {
			e.proves[path] = true
		}
		if f.verdict.Result.Ended() {
			e.ran[e.change[i].Path] = true
		}
		if !f.isFinished(g, e.now) {
			e.open[e.change[i].Path] = true
		}
		switch f.outcome {
		case queued:
			e.addBlocker(g.of(e.change[i], &m.files[i]))
		case healthy:
			e.addPass(f.verdict, g.of(e.change[i], &m.files[i]))
		default:
		}
	}
}

// isBusy reports whether the commands of a mirror are at work on a part of the change, or on a version that the change has replaced and the
// asking host has never had. Such a mirror is trying the change, although it has not come to the later writes. If it said that it waits,
// the others would skip it, and load what it is about to refuse.
func (q inquiry) isBusy(m *gatedState, found []finding) bool {
	var tookPart, open, lags, tries, lacks bool
	for i, p := range q.change {
		f := &m.files[i]
		took := f.Mirrored && (m.gate.Tried.isAfter(p.Path, p.Had) || m.gate.aside.Tried.isAfter(p.Path, p.Had))
		tookPart = tookPart || took
		open = open || (took && f.Verdict.Result == progress.ResultOpen)
		tries = tries || found[i].outcome == trying
		if found[i].outcome == behind {
			lacks = true
			// A mirror plans nothing while its check or rollback runs, so a version in its store does not get to the gate.
			lags = lags || (q.stored[p.Path].Version == p.Version && m.gate.of(p, f).queued[p.Path] != p.Version)
		}
	}
	return m.Runs() && (open || (tookPart && lags) || (tries && lacks))
}

// triesFor returns wave.Answer.For of a mirror that is trying a change. Other hosts give up a host that tries for too long, so it
// stays below that limit while the commands are within their timeouts. Each may run twice: the check again on the live files, and the
// others for a rollback. After that it is zero, and the asking host measures the time.
func (s *gatedState) triesFor(now time.Time) time.Duration {
	since := min(now.Sub(s.gate.Took), now.Sub(s.gate.aside.Took))
	if !s.Runs() || since < 0 || since >= 2*s.CommandsTake {
		return 0
	}
	return min(since, time.Minute)
}

// findings returns one for each path of the change.
func (q inquiry) findings(m *gatedState) []finding {
	first, found := m.gate, make([]finding, len(q.change))
	newest := map[*gateState]record.Version{first: first.Tried.newest().Version, first.aside: first.aside.Tried.newest().Version}
	outdone := false // a part of the change came after the mirror had stopped
	for i, p := range q.change {
		g := first.of(p, &m.files[i])
		letThrough := !p.Version.IsZero() && p.Version.Compare(newest[g]) <= 0
		switch {
		case !m.files[i].Mirrored:
		case !m.Runs():
			outdone = outdone || !letThrough
			if !outdone && g.Risked != nil { // the change may have stopped it
				found[i].outcome = trying
			}
		case q.stored[p.Path].Version != p.Version: // a later one may be its repair
			found[i].outcome = behind
		case g.queued[p.Path] == p.Version:
			found[i].outcome = q.atGate(g)
		default:
			letThrough = letThrough || g.refusedSameText(p.Path, &m.files[i])
			found[i] = findingOf(&m.files[i], p.Version, q.stored[p.Path].Deleted, letThrough)
		}
		if found[i].outcome == refused && m.files[i].Aside && !q.aside {
			found[i].outcome = refusedAside(m)
		}
	}
	return found
}

// refusedAside returns the outcome of a version that a mirror has refused behind a stopped change, for a mirror that has set nothing aside.
func refusedAside(m *gatedState) outcome {
	switch {
	case m.gate.last.Held:
		return refused
	case m.Last.Result == progress.ResultRefused && len(m.gate.queued) == 0:
		return untested // if the asking mirror runs that change, this one may refuse everything
	}
	return trying // the change is being repaired, and the version is about to take its place
}

// atGate returns the outcome of a version that waits at a gate. If the gate holds it back for a file that the asking mirror does not wait
// for, it will not try it, unless it has yet to see the repair. Nor must anybody wait for a gate that cannot use its turn.
func (q inquiry) atGate(g *gateState) outcome {
	b := g.last.blocker
	switch {
	case g.last.unused:
		return unwritten
	case !b.Refused, slices.ContainsFunc(q.change, func(p mirror.Planned) bool { return p.Path == b.Path }):
		return queued
	case q.stored[b.Path].Version != g.queued[b.Path]:
		return behind
	}
	return untested
}

// findingOf returns what a mirror that runs has made of a version that does not wait at its gate.
func findingOf(f *state.File, v record.Version, deleted, letThrough bool) finding {
	there := !f.Missing && (f.Version == v || deleted && f.Version.IsZero())
	stuck := !there && !f.Fault.IsZero() && (f.FaultOf.IsZero() || f.FaultOf.Compare(v) >= 0)
	held := f.Kind.Holds() // a later change of the same file waits
	succeeded := f.Verdict.Result.Ended()
	switch {
	case there && f.Verdict.Result == progress.ResultRefused:
		return finding{refused, f.Verdict}
	case there && succeeded && f.Verdict.InTurn:
		return finding{healthy, f.Verdict}
	case there && succeeded:
		return finding{untested, f.Verdict}
	case !letThrough && (there || stuck):
		return finding{outcome: untested}
	case !letThrough:
		return finding{outcome: behind}
	case stuck && !held && f.Next.Result == progress.ResultUnjudged:
		return finding{outcome: unwritten}
	case stuck && !held && f.Next.Result == progress.ResultRefused:
		return finding{refused, progress.Verdict{Result: progress.ResultRefused, Failure: f.Next.Failure, Why: f.Fault.String()}}
	}
	return finding{outcome: trying}
}

// oldestRefusal returns the index of the oldest version that is refused; -1 if there is none. While the mirror has yet to finish with a
// later write, which may be the repair, it changes the refusals to trying. A value with a TTL is none, unless its path was in the try.
func (q inquiry) oldestRefusal(m *gatedState, found []finding) int {
	oldest := -1
	var unfinished record.HLC
	for i, p := range q.change {
		hasTTL := q.expiring[p.Path] || m.files[i].Aside
		switch o := found[i].outcome; {
		case o != refused && hasTTL && m.gate.Tried[p.Path] == "":
		case o == behind, o == queued, o == trying:
			unfinished = max(unfinished, p.Version.HLC)
		case o == refused && oldest < 0 && unfinished > p.Version.HLC:
			found[i] = finding{outcome: trying}
		case o == refused:
			oldest = i
		}
	}
	return oldest
}

// addRefusal adds the refusal of a version, and reports whether it counts. It does not if the mirror fails without the change, too.
func (e *evidence) addRefusal(m *gatedState, g *gateState, p mirror.Planned, v progress.Verdict) (counts bool) {
	switch {
	case v.Failure.WasDown() && !g.Harmful.stands(versionsOf(e.change)):
		e.wasDown = true
		return false
	case !g.failsSinceOneOf(e.skipped) && g.excuses(p.Version, v, e.change, e.stored[g.FailsAt].Deleted):
		return false
	case v.Failure == progress.FailureDownBefore:
		e.harm = v.Why
		return false
	case v.Failure == progress.FailureCutShort: // this is the first verdict on the part that took the service down
		v.Failure = progress.FailureCommand
	}
	refusal := wave.Answer{Kind: wave.Refused, Fault: v.Why, Path: p.Path, Grounds: v.Failure}
	if !outranks(e.refusal, refusal) {
		e.refuser, e.refusal = m, refusal
	}
	return true
}

// outranks reports whether a is a refusal that stops other hosts more surely than the answer b. A host answers with its strongest one:
// all hosts go past an unclear refusal after some seconds, those of the same lock past a failed check, and none past a failed command.
func outranks(a, b wave.Answer) bool {
	rank := func(of wave.Answer) int {
		switch {
		case of.Kind != wave.Refused:
			return 0
		case of.Grounds == progress.FailureUnclear:
			return 1
		case of.Grounds == progress.FailureCheck:
			return 2
		}
		return 3
	}
	return rank(a) > rank(b)
}

// addEarlierRefusal notes that a mirror waits with later writes, and that its commands have refused a part of the change. If these writes
// came while the commands ran, no other host has heard of that, and the first one would load that part. A check lets it load nothing.
func (e *evidence) addEarlierRefusal(m *gatedState, found []finding) {
	waits := slices.ContainsFunc(found, func(f finding) bool { return f.outcome == queued })
	if !waits || m.Last.Result != progress.ResultRefused || m.Last.Failure == progress.FailureCheck {
		return
	}
	last := slices.IndexFunc(e.change, func(p mirror.Planned) bool {
		return m.gate.Tried[p.Path] == cmp.Or(e.replaces[p.Path], p.Version).String()
	})
	alone := evidence{inquiry: e.inquiry}
	if last >= 0 && alone.addRefusal(m, m.gate, e.change[last], m.Last) {
		e.earlier = alone.refusal
	}
}

// counts reports whether a finding is about the tests of the asking mirror. Only then does its success count.
func (e *evidence) counts(path string, f finding, m *gatedState) bool {
	asking := roleOf(e.tests, e.template)
	same := m.Definition.Same(e.definition)
	if same { // the templates may differ in the names of their hosts
		asking.Template = m.Template
	}
	switch {
	case f.outcome == untested, f.outcome == unwritten, !same && e.answersFor.Same(e.definition):
		return false
	case f.outcome != healthy:
		return roleOf(m.gate.Tests, m.Template).CountsFor(asking)
	}
	needs := progress.Role{Tests: asking.Tests & (progress.TestCheck | progress.TestProbe), Template: asking.Template}
	if e.commands[path] {
		needs.Tests |= progress.TestCommand
	}
	ran := progress.Role{Tests: f.verdict.Tests, Template: f.verdict.Template} // the template may have changed since
	return f.verdict.Result == progress.ResultPassed && roleOf(m.gate.Tests, "").CountsFor(asking) && ran.CountsFor(needs)
}

func roleOf(tests uint32, template string) progress.Role {
	return progress.Role{Tests: progress.Tests(tests), Template: template}
}

// addBlocker passes on what keeps the change at a gate. If the gate holds more than the change, it passes on no blame, and names only a
// host that is trying the change. That may be the asking host, which must learn that this one waits for it.
func (e *evidence) addBlocker(g *gateState) {
	holdsMore := len(g.queued) > len(e.change) && len(e.change) < state.MaxPaths // a delete may have repaired that
	o := wave.Blocker{Host: g.last.blocker.Host, Silent: g.last.blocker.Silent}
	switch {
	case o.Host == (wave.ID{}):
		return
	case !holdsMore:
		held, rest := among(e.change, g.queued)
		o = blockerFor(g.last.blocker, held, rest)
	case g.last.Why.Kind != holdup.WaitTrying || e.blocker.Host != (wave.ID{}):
		return
	}
	o.Silent += e.now.Sub(g.last.at)
	if !e.blocker.Refused || (e.blocker.Earlier && o.Refused) {
		e.blocker = o
	}
}

// blockerFor returns what the blocker of a part of a change means for all of it. If the rest has a newer write, that may be the repair,
// which a host with only the part never sees. Both lists have their newest version first.
func blockerFor(o wave.Blocker, part, rest []mirror.Planned) wave.Blocker {
	if o.Refused && len(part) > 0 && len(rest) > 0 && rest[0].Version.HLC > part[0].Version.HLC {
		o.Earlier = true
	}
	return o
}

// addPass notes since when a version has run without an error.
func (e *evidence) addPass(v progress.Verdict, g *gateState) {
	since := g.healthySince(v, e.now)
	if since.After(e.healthy) {
		e.healthy = since
	}
	if soaked := e.now.Sub(since); soaked < g.HoldTime() {
		e.soaks = true
		e.tries = max(e.tries, min(soaked, time.Minute)) // see triesFor
	}
	e.hosts = max(e.hosts, g.Hosts)
}
