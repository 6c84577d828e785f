package mirrors

import (
	"cmp"
	"errors"
	"slices"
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
	testsCheck    = uint32(progress.TestCheck)
	testsCommand  = uint32(progress.TestCommand)
	testsProbe    = uint32(progress.TestProbe)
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

// alike returns the states of the mirrors that have certain waves and follow the store, with their files for some versions.
func (s *Set) alike(steps []string, of []progress.PathVersion) []state {
	return slices.DeleteFunc(s.statesInWaves(of), func(m state) bool { return !m.hasWaves(steps) })
}

func (s *state) hasWaves(steps []string) bool {
	return s.gate != nil && slices.Equal(s.gate.Steps, steps) && s.status.GetMode() != string(mirror.ModePush)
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
	s.waves.stopping.note(asker, q.GetStops(), s.o.Store.AgentTime())
	if q.GetStops() {
		return messageOf(wave.Answer{Kind: wave.NotParticipating}), nil
	}
	if q.GetLeft() {
		s.silence.look() // it may have connected a moment ago
		s.silence.contacts.noteLeft(asker, s.o.Store.AgentTime())
		return messageOf(wave.Answer{Kind: wave.NotParticipating}), nil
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
		runs := answerFill(s.alike(q.GetWaves(), nil), q, mayRead)
		runs.Behind = s.waves.forOtherHosts(runs.GetBehind())
		return s.waves.withStop(runs, q, mayRead)
	}
	change = slices.DeleteFunc(change, func(p mirror.Planned) bool { return record.Reserved(p.Path) || !mayRead(p.Path) })
	if q.GetStopped() || q.GetWorks() {
		s.waves.memory.noteStop(stop{Host: s.waves.place(asker), Steps: q.GetWaves(), Tests: q.GetTests(), Change: savedChangeOf(change)}, q.GetStopped())
		return messageOf(wave.Answer{Kind: wave.NotParticipating}), nil
	}
	asked := inquiry{change: change, tests: q.GetTests(), template: q.GetTemplate(), aside: q.GetAside(), commands: map[string]bool{}}
	for _, p := range q.GetChange() {
		asked.commands[p.GetPath()] = p.GetCommand()
	}
	a, refuser, parts, err := s.weigh(asked, q.GetWaves())
	if err == nil && len(parts) > 0 {
		var other wave.Answer
		other, _, _, err = s.weigh(inquiry{change: parts, aside: true}, q.GetWaves())
		a = withOtherParts(a, change, other, parts)
	}
	if err != nil {
		return nil, err
	}
	a.Partial = a.Partial || len(change) < len(q.GetChange())
	m := messageOf(a)
	m.NoMirror = !slices.ContainsFunc(s.states(), func(one state) bool { return one.hasWaves(q.GetWaves()) })
	if refuser != nil && refuser.gate.ShareOutput && mayRead(refuser.scope()) {
		m.Output = refuser.output()
	}
	return m, nil
}

// weigh answers an inquiry for the mirrors that have certain waves. Refuser is that of inquiry.summarize, and parts are otherParts.
func (s *Set) weigh(q inquiry, steps []string) (a wave.Answer, refuser *state, parts []mirror.Planned, err error) {
	mirrors := s.alike(steps, pathVersions(q.change))
	gates := make([]gateState, len(mirrors))
	var paths []string
	for _, p := range q.change {
		paths = append(paths, p.Path)
	}
	for i, m := range mirrors {
		gates[i] = m.gate.snapshot()
		paths = append(paths, gates[i].last.blocker.Path, gates[i].aside.last.blocker.Path, gates[i].FailsAt)
	}
	q.stored, err = s.waves.stored(paths)
	if err != nil {
		return a, nil, nil, err
	}
	q.now = time.Now()
	a, refuser = q.summarize(mirrors, gates)
	return a, refuser, otherParts(q.change, mirrors, gates), nil
}

// output returns the end of what the command printed that failed.
func (s *state) output() string {
	text := s.status.GetLastOutput()
	if t := failedTrigger(s.triggers); t != nil {
		text = t.GetLastOutput()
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

// state returns what waits at the gate, and why.
func (g *waveGate) state() (map[string]record.Version, decision) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.queued, g.last
}

// snapshot returns all of the gate that answers depend on.
func (g *waveGate) snapshot() gateState {
	now := gateState{waveSettings: g.waveSettings}
	now.queued, now.last = g.state()
	if !g.isAside() {
		now.aside = new(g.aside.snapshot())
		now.aside.blame = blame{} // it is never told that the mirror works
	}
	g.memory.update(g.dir, func(m *gateMemory) bool {
		now.blame, now.tried, now.hosts = m.blame, m.Tried, m.Hosts
		return false
	})
	return now
}
