package mirrors

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// Bits of waveSettings.Tests.
const (
	testsMirror   = uint32(apiv1.WaveTest_WAVE_TEST_MIRROR)
	testsTemplate = uint32(apiv1.WaveTest_WAVE_TEST_TEMPLATE)
	testsCheck    = uint32(apiv1.WaveTest_WAVE_TEST_CHECK)
	testsCommand  = uint32(apiv1.WaveTest_WAVE_TEST_COMMAND)
	testsProbe    = uint32(apiv1.WaveTest_WAVE_TEST_PROBE)
)

// commandsOf returns the commands that a mirror tests a change with.
func commandsOf(o *mirror.Options) (tests uint32) {
	if len(o.Check) > 0 {
		tests |= testsCheck
	}
	if len(o.Trial) > 0 || !o.Triggers.Empty() {
		tests |= testsCommand
	}
	if len(o.Probe) > 0 {
		tests |= testsProbe
	}
	return tests
}

// kindOf returns the bit of Tests for a mode. A template and a mirror of the same value feed different programs.
func kindOf(mode string) uint32 {
	if mode == api.ModeTemplate {
		return testsTemplate
	}
	return testsMirror
}

// witness is a mirror with waves, in the agent or in a service, at the moment of a question.
type witness struct {
	gate     *waveGate
	status   *apiv1.Mirror
	triggers []*apiv1.Trigger
	files    []fileState // for each path of the question
	good     lastGood    // for a question without paths
	lastTry  progress.LastTry
}

// fileState is how far a mirror is with a path: the results of Mirror.file.
type fileState struct {
	mirror.Progress
	failed   string
	mirrored bool
}

// witnesses returns the mirrors that have certain waves, and follow the store.
func (s *Set) witnesses(steps []string, of []progress.PathVersion) []witness {
	return slices.DeleteFunc(s.allWitnesses(of), func(w witness) bool {
		return !slices.Equal(w.gate.Steps, steps) || w.status.GetMode() == string(mirror.ModePush)
	})
}

// allWitnesses returns all mirrors that have waves.
func (s *Set) allWitnesses(of []progress.PathVersion) []witness {
	s.services.ask(of, false)
	all, deleted := s.services.witnesses(of), s.waves.deletes(of)
	for _, one := range s.current().list {
		if one.gate == nil {
			continue
		}
		w := witness{gate: one.gate, status: mirrorStatus(one.title, one.mode, one.Status()), triggers: triggerStatus(one.triggers)}
		if len(of) == 0 {
			w.good = one.lastGood()
		}
		for _, p := range of {
			state, failed, mirrored := one.file(p.Path, p.Version, !deleted[p.Path])
			w.files = append(w.files, fileState{state, failed, mirrored})
		}
		w.lastTry = one.LastTry() // last, so that it is not older than a fault
		all = append(all, w)
	}
	return all
}

// runs reports whether the files of the mirror follow the store at present.
func (w *witness) runs() bool {
	return !slices.Contains([]mirror.State{mirror.StateHalted, mirror.StateFailing, statePaused, stateGone}, mirror.State(w.status.GetState()))
}

// Answer answers the WaveQuestion of a member with a HostReport. It says nothing about paths that the member may not read. It waits for
// services for a quarter of a second at most.
func (s *Set) Answer(asker record.PublicKey, question []byte) []byte {
	answer, err := s.answer(asker, question)
	if err != nil { // the question is invalid, or the agent stops: it has tried nothing, and may yet
		answer = messageOf(wave.Answer{Kind: wave.Waits})
	}
	report, _ := proto.Marshal(&apiv1.HostReport{Wave: answer}) // its texts are valid
	return report
}

func (s *Set) answer(asker record.PublicKey, question []byte) (*apiv1.WaveAnswer, error) {
	q, rights := &apiv1.WaveQuestion{}, s.o.Store.Policy()
	if err := proto.Unmarshal(question, q); err != nil {
		return nil, err
	}
	s.waves.fromOtherHost(q.GetChange()[:min(len(q.GetChange()), wavesPaths)])
	change, err := waitingOf(q.GetChange())
	if err != nil || max(len(change), len(q.GetPrefixes()), len(q.GetWhy())) > wavesPaths {
		return nil, cmp.Or(err, errors.New("too many paths"))
	}
	mayRead := func(path string) bool {
		return rights.MayReadPath(asker, path) && rights.MayReadPath(s.o.Store.Self(), path)
	}
	if len(q.GetWhy()) > 0 {
		return messageOf(wave.Answer{Kind: wave.Waits, Fault: s.whyWaiting(q.GetWhy(), mayRead)}), nil
	}
	if len(q.GetPrefixes()) > 0 {
		runs := answerFill(s.witnesses(q.GetWaves(), nil), q, mayRead)
		runs.Behind = s.waves.forOtherHosts(runs.GetBehind())
		return s.waves.withStop(runs, q, mayRead)
	}
	change = slices.DeleteFunc(change, func(p mirror.Planned) bool { return record.Reserved(p.Path) || !mayRead(p.Path) })
	if q.GetStopped() || q.GetWorks() {
		s.waves.memory.noteStop(stop{Host: s.waves.place(asker), Steps: q.GetWaves(), Tests: q.GetTests(), Change: savedChangeOf(change)}, q.GetStopped())
		return messageOf(wave.Answer{Kind: wave.NotParticipating}), nil
	}
	e := evidence{change: change, tests: q.GetTests(), now: time.Now()}
	witnesses := s.witnesses(q.GetWaves(), pathVersions(change))
	e.stored, err = s.waves.stored(e.paths(witnesses))
	if err != nil {
		return nil, err
	}
	a, refuser := e.summarize(witnesses)
	a.Partial = a.Partial || len(change) < len(q.GetChange())
	m := messageOf(a)
	if refuser != nil && refuser.gate.ShareOutput && mayRead(refuser.scope()) {
		m.Output = refuser.output()
	}
	return m, nil
}

// scope returns the prefix of all values that the commands of the mirror may print.
func (w *witness) scope() string { return scopeOf(w.status.GetMode(), w.status.GetPrefix()) }

// scopeOf returns the prefix of all paths that a mirror may name. A template may lie outside the prefix of its values.
func scopeOf(mode, prefix string) string {
	if mode == api.ModeTemplate {
		return "/"
	}
	return prefix
}

// output returns the end of what the command printed that failed.
func (w *witness) output() string {
	text := w.status.GetLastOutput()
	if i := slices.IndexFunc(w.triggers, func(t *apiv1.Trigger) bool { return t.GetLastExit() != 0 }); i >= 0 {
		text = w.triggers[i].GetLastOutput()
	}
	return oneLine(text[max(0, len(text)-maxWaveText):])
}

// storedState is what the store of this host shows at a path.
type storedState struct {
	version record.Version
	deleted bool
}

func (w *waves) stored(paths []string) (map[string]storedState, error) {
	snap, err := w.Store.Files().Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	states := make(map[string]storedState, len(paths))
	for _, path := range paths {
		if record.CheckPath(path) != nil {
			continue
		}
		shown, visible, err := snap.Shown(path)
		if err != nil {
			return nil, err
		}
		states[path] = storedState{shown, !visible}
	}
	return states, nil
}

// deletes returns the paths whose version is a delete that the store shows. A template cannot tell that from a value that has yet to come.
func (w *waves) deletes(of []progress.PathVersion) map[string]bool {
	deleted, paths := map[string]bool{}, make([]string, len(of))
	for i, p := range of {
		paths[i] = p.Path
	}
	stored, _ := w.stored(paths) // it fails only when the agent stops
	for _, p := range of {
		deleted[p.Path] = stored[p.Path] == storedState{p.Version, true}
	}
	return deleted
}

// outcome is what one mirror has made of one version.
type outcome uint8

const (
	untested  outcome = iota // it has not tried it in its waves, and will not
	unwritten                // it has had its turn, and could not write the file
	behind                   // it has not come to it yet
	queued                   // it waits at the gate
	trying
	healthy
	refused
)

// outcomeOf returns what became of a version that does not wait at the gate of a mirror that runs. Taken: the gate let it through. A
// file that has the version in any other way proves nothing, unless its command fails: it was edited here, was in the first fill, was
// confirmed, or came under an earlier release.
func outcomeOf(f fileState, v record.Version, deleted, taken bool, try progress.LastTry) (o outcome, fault string) {
	there := !f.Missing && (f.Version == v || deleted && f.Version.IsZero())
	stuck := !there && f.Fault != "" && (f.FaultOf.IsZero() || f.FaultOf.Compare(v) >= 0)
	switch {
	case there && f.failed != "" && try.Result == progress.ResultOpen: // the failure is of the files before this try
		return trying, ""
	case there && f.failed != "":
		return refused, f.failed
	case !taken && (there || stuck):
		return untested, ""
	case !taken:
		return behind, ""
	case stuck && !strings.HasPrefix(f.Fault, mirror.HeldBack): // else a later change of the same file waits
		return outcomeOfFault(f, try)
	case !there || f.Trial || len(f.Due) > 0:
		return trying, ""
	}
	return healthy, ""
}

// outcomeOfFault is outcomeOf for a version that has had its turn, and is not in its file because of a fault.
func outcomeOfFault(f fileState, try progress.LastTry) (o outcome, fault string) {
	switch {
	case try.Result == progress.ResultOpen:
		return trying, ""
	case try.Result == progress.ResultPassed: // no command has seen it: the disk may be full
		return unwritten, ""
	case try.Grounds == progress.FailureCheck && f.Unchecked: // the check has refused the old files
		return untested, ""
	}
	return refused, f.Fault
}

// evidence collects what the mirrors of this host have made of a change, the newest version first.
type evidence struct {
	change []mirror.Planned
	stored map[string]storedState // see paths
	tests  uint32                 // of the asking mirror
	now    time.Time

	seen    map[outcome]bool
	proves  map[string]bool // paths that a mirror tries with all those tests
	refusal wave.Answer
	refuser *witness
	harm    string // the fault of a mirror whose service may be down because of an earlier part of the change
	wasDown bool   // the service of a mirror was down before any part of it
	blocker wave.Blocker
	healthy time.Time // since when all that are well have been
	hosts   int
}

// paths returns those that summarize looks up in the store: of the change, and of the files that mirrors have failed at or wait behind.
func (e *evidence) paths(witnesses []witness) (paths []string) {
	for _, p := range e.change {
		paths = append(paths, p.Path)
	}
	for _, w := range witnesses {
		_, last := w.gate.state()
		w.gate.memory.update(w.gate.dir, func(memory *gateMemory) bool {
			paths = append(paths, last.blocker.Path, memory.FailsAt)
			return false
		})
	}
	return paths
}

// summarize returns the answer of this host, and the mirror that refused the change, if one did.
func (e *evidence) summarize(witnesses []witness) (wave.Answer, *witness) {
	e.seen, e.proves = map[outcome]bool{}, map[string]bool{}
	for i := range witnesses {
		w := &witnesses[i]
		waiting, last := w.gate.state()
		w.gate.memory.update(w.gate.dir, func(memory *gateMemory) bool { return e.add(w, waiting, last, memory) })
	}
	a := wave.Answer{Kind: wave.NotParticipating}
	switch {
	case e.refuser != nil:
		a = e.refusal
	case e.seen[behind]:
		a.Kind = wave.Waits
	case e.seen[queued]:
		a.Kind, a.Queued, a.Obstacle = wave.Waits, true, e.blocker
	case e.seen[trying]:
		a.Kind = wave.Tries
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
	return a, e.refuser
}

// add adds one mirror, and reports whether its memory has changed.
func (e *evidence) add(w *witness, waiting map[string]record.Version, last decision, memory *gateMemory) (changed bool) {
	o := last.blocker
	if o.Refused && !slices.ContainsFunc(e.change, func(p mirror.Planned) bool { return p.Path == o.Path }) {
		// It holds everything back for a file that the asking mirror does not wait for, unless it has yet to see the repair.
		e.seen[behind] = e.seen[behind] || w.runs() && e.stored[o.Path].version != waiting[o.Path]
		return false
	}
	if len(waiting) > len(e.change) && len(e.change) < wavesPaths {
		o = wave.Blocker{} // it is about more than the asking mirror waits for: a delete may have repaired that
	}
	outcomes, faults := make([]outcome, len(e.change)), make([]string, len(e.change))
	oldestRefused, outdone := -1, false // outdone: a part of the change came after the mirror had stopped
	for i, p := range e.change {
		taken := !p.Version.IsZero() && memory.version(p.Path) == p.Version
		switch {
		case !w.files[i].mirrored:
		case !w.runs():
			outdone = outdone || !taken
			if !outdone && memory.Taken[p.Path].healthy.IsZero() { // the change may have stopped it
				outcomes[i] = trying
			}
		case e.stored[p.Path].version != p.Version: // a later one may be its repair
			outcomes[i] = behind
		case waiting[p.Path] == p.Version:
			outcomes[i] = queued
		default:
			outcomes[i], faults[i] = outcomeOf(w.files[i], p.Version, e.stored[p.Path].deleted, taken, w.lastTry)
		}
		switch {
		case outcomes[i] != refused:
		case oldestRefused < 0 && awaitsLater(e.change[:i], outcomes, p.Version): // that may be the repair
			outcomes[i] = trying
		default:
			oldestRefused = i
		}
	}
	causeDeleted, kind := e.stored[memory.FailsAt].deleted, w.lastTry.Grounds
	switch {
	case oldestRefused < 0:
	case kind.WasDown() && !memory.Harmful.stands(versionsOf(e.change)):
		e.wasDown = true
		return false
	case memory.excuses(e.change[oldestRefused].Version, e.change, w.lastTry, causeDeleted):
		return false
	case kind == progress.FailureDownBefore:
		e.harm = faults[oldestRefused]
		return false
	case kind == progress.FailureCutShort: // this is the first verdict on the part that took the service down
		kind = progress.FailureCommand
	}
	for i := range e.change {
		e.addPath(w, i, outcomes[i], memory)
	}
	if slices.Contains(outcomes, queued) && o.Host != (wave.ID{}) && !e.blocker.Refused {
		e.blocker = o
		e.blocker.Silent += e.now.Sub(last.at)
	}
	if oldestRefused < 0 {
		return len(outcomes) > 0 && outcomes[0] == healthy && memory.healthyWith(e.change[0].Version)
	}
	p := e.change[oldestRefused]
	e.refuser, e.refusal = w, wave.Answer{Kind: wave.Refused, Fault: faults[oldestRefused], Path: p.Path, Grounds: kind}
	if memory.FailsAt != "" && (!causeDeleted || memory.FailsAt == p.Path) {
		return false
	}
	memory.FailsAt, memory.FailsVersion = p.Path, p.Version.String()
	return true
}

// awaitsLater reports whether a mirror has yet to finish with a later write than that of v.
func awaitsLater(change []mirror.Planned, outcomes []outcome, v record.Version) bool {
	for i, p := range change {
		if o := outcomes[i]; p.Version.HLC > v.HLC && (o == behind || o == queued || o == trying) {
			return true
		}
	}
	return false
}

// addPath counts the outcome of one path of the change, and measures for how long it has been healthy. A mirror whose check could not see the
// files proves nothing, but its other commands can still stop the change.
func (e *evidence) addPath(w *witness, i int, o outcome, memory *gateMemory) {
	e.seen[o] = true
	if o == untested || o == unwritten {
		return
	}
	path := e.change[i].Path
	if w.gate.Tests&e.tests == e.tests && !w.files[i].Unchecked {
		e.proves[path] = true
	}
	taken := cmp.Or(memory.Taken[path], &takenVersion{}) // a refusal needs none
	switch o {
	case trying, refused:
		taken.healthy = time.Time{}
	case healthy:
		if taken.healthy.IsZero() {
			taken.healthy = e.now.Add(-w.gate.probed())
		}
		if taken.healthy.After(e.healthy) {
			e.healthy = taken.healthy
		}
		e.hosts = max(e.hosts, memory.Hosts)
	}
}

// probed returns for how long a change has been live when its trial ends: the probe runs during the hold, not before it.
func (g *waveGate) probed() time.Duration {
	if g.Tests&testsProbe == 0 {
		return 0
	}
	return g.hold()
}

// state returns what waits at the gate, and why.
func (g *waveGate) state() (map[string]record.Version, decision) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.queued, g.last
}
