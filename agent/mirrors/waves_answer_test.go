package mirrors

import (
	"path/filepath"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// asked is a host with one mirror that is asked about a change of two paths. At first it has run the change well.
type asked struct {
	evidence
	witness
	memory *waveMemory
}

func at(hlc int) record.Version { return record.Version{HLC: record.HLC(hlc)} }

func newAsked(t *testing.T) *asked {
	change := []mirror.Planned{{Path: "/p/new", Version: at(20), Had: at(2)}, {Path: "/p/old", Version: at(10), Had: at(1)}}
	a := &asked{memory: openWaveMemory(filepath.Join(t.TempDir(), "waves.json"), quiet())}
	a.evidence = evidence{change: change, stored: map[string]storedState{}, tests: testsMirror | testsCommand, now: time.Now()}
	a.gate = (&waves{memory: a.memory}).newGate("/d", waveSettings{Steps: wave.Steps{"1", "all"}, Tests: testsMirror | testsCommand | testsCheck})
	a.status = &apiv1.Mirror{State: string(mirror.StateOK)}
	for _, p := range change {
		a.stored[p.Path] = storedState{version: p.Version}
		a.files = append(a.files, fileState{Progress: mirror.Progress{Version: p.Version}, mirrored: true})
	}
	a.memory.took("/d", change, 7, health{})
	return a
}

func (a *asked) answer() wave.Answer {
	e := a.evidence
	answer, _ := e.summarize([]witness{a.witness})
	return answerFrom(messageOf(answer), a.change)
}

// refuse has the check refuse the change, so that the old files stay.
func (a *asked) refuse() {
	for i, p := range a.change {
		a.files[i].Progress = mirror.Progress{Version: p.Had, Fault: "the check refused it", FaultOf: p.Version}
	}
}

// wait has the change wait at the gate.
func (a *asked) wait(o wave.Blocker) {
	a.gate.queued, a.gate.last = versionsOf(a.change), decision{blocker: o, at: a.now}
}

// failedAt has the mirror fail since a version of the older path.
func (a *asked) failedAt(v record.Version) {
	a.memory.gates["/d"].FailsAt, a.memory.gates["/d"].FailsVersion = "/p/old", v.String()
}

func TestG14_OnlyAHostThatRanAChangeIsWell(t *testing.T) {
	t.Parallel()
	healthy := wave.Answer{Kind: wave.Healthy, For: time.Millisecond, Hosts: 7}
	partly, apart := healthy, wave.Answer{Kind: wave.NotParticipating, Partial: true}
	partly.Partial = true
	refusal := wave.Answer{Kind: wave.Refused, Fault: "the check refused it", Path: "/p/old"}
	stop := wave.Blocker{Host: wave.ID{1}, Refused: true, Fault: "no", Path: "/p/old"}
	for _, c := range []struct {
		name   string
		change func(*asked)
		want   wave.Answer
	}{
		{"it ran the change", func(*asked) {}, healthy},
		{"it has restarted since", func(a *asked) { a.gate.memory = openWaveMemory(a.memory.file, quiet()) }, healthy},
		{"it deleted the file", func(a *asked) { a.stored["/p/new"], a.files[0].Version = storedState{at(20), true}, record.Version{} }, healthy},
		{"the files were edited, confirmed or first filled there", func(a *asked) { a.memory.overruled("/d") }, apart},
		{"it mirrors one of the paths", func(a *asked) { a.files[1].mirrored = false }, partly},
		{"it has no command", func(a *asked) { a.gate.Tests = testsMirror | testsCheck }, partly},
		{"its check saw the old files", func(a *asked) { a.files[0].Unchecked = true }, partly},
		{"it has no probe", func(a *asked) { a.tests |= testsProbe }, partly},
		{"its probe has passed", func(a *asked) { a.gate.Tests |= testsProbe }, wave.Answer{Kind: wave.Healthy, For: defaultHold, Hosts: 7}},
		{"it is a template", func(a *asked) { a.gate.Tests = testsTemplate | testsCommand }, partly},
		{"a command is due", func(a *asked) { a.files[0].Due = []string{"t"} }, wave.Answer{Kind: wave.Tries}},
		{"it may be rolled back", func(a *asked) { a.files[0].Trial = true }, wave.Answer{Kind: wave.Tries}},
		{"its store has another version", func(a *asked) { a.stored["/p/new"] = storedState{version: at(21)} }, wave.Answer{Kind: wave.Waits}},
		{"its check refused", (*asked).refuse, refusal},
		{"its check refused the old files", func(a *asked) {
			a.refuse()
			a.lastTry.Grounds, a.files[0].Unchecked, a.files[1].Unchecked = progress.FailureCheck, true, true
		}, apart},
		{"it could not write the files", func(a *asked) { a.refuse(); a.lastTry.Result = progress.ResultPassed }, wave.Answer{Kind: wave.NotParticipating, Partial: true, Queued: true}},
		{"it tries again to write them", func(a *asked) { a.refuse(); a.lastTry.Result = progress.ResultOpen }, wave.Answer{Kind: wave.Tries}},
		{"it refused, and has not seen the repair", func(a *asked) { a.refuse(); a.stored["/p/new"] = storedState{version: at(10)} }, wave.Answer{Kind: wave.Waits}},
		{"it refused, and tries the repair", func(a *asked) { a.refuse(); a.files[0].FaultOf = at(10) }, wave.Answer{Kind: wave.Tries}},
		{"its command failed", func(a *asked) { a.files[0].failed = "exit 1" }, wave.Answer{Kind: wave.Refused, Fault: "exit 1", Path: "/p/new"}},
		{"its command failed before, and runs for the repair", func(a *asked) { a.files[0].failed, a.lastTry.Result = "exit 1", progress.ResultOpen }, wave.Answer{Kind: wave.Tries}},
		{"its command failed before, and the repair is next", func(a *asked) { a.files[0].failed, a.files[0].Version = "exit 1", at(2) }, wave.Answer{Kind: wave.Tries}},
		{"it refused an earlier version that nobody runs", func(a *asked) { a.refuse(); a.failedAt(at(5)) }, refusal},
		{"it fails with what the others run", func(a *asked) { a.refuse(); a.failedAt(at(1)) }, apart},
		{"it failed, and has recovered", func(a *asked) { a.failedAt(at(1)); a.gate.note(a.status, nil, nil, progress.LastTry{}); a.refuse() }, refusal},
		{"its service stopped with the change", func(a *asked) { a.status.State = stateGone }, wave.Answer{Kind: wave.Tries}},
		{"its service stopped before", func(a *asked) { a.status.State = stateGone; a.memory.overruled("/d") }, apart},
		{"it holds the change", func(a *asked) { a.wait(stop) }, wave.Answer{Kind: wave.Waits, Queued: true, Obstacle: stop}},
		{"it holds another change", func(a *asked) { a.wait(wave.Blocker{Host: wave.ID{1}, Refused: true, Path: "/secret"}) }, apart},
		{"it holds a file that is deleted by now", func(a *asked) {
			a.wait(wave.Blocker{Host: wave.ID{1}, Refused: true, Path: "/p/bad"})
			a.gate.queued["/p/bad"], a.stored["/p/bad"] = at(5), storedState{at(30), true}
		}, wave.Answer{Kind: wave.Waits, Partial: true}},
		{"it holds more, which may be what was refused", func(a *asked) { a.wait(stop); a.gate.queued["/p/bad"] = at(15) }, wave.Answer{Kind: wave.Waits, Queued: true}},
		{"its command fails with files that came under an earlier release", func(a *asked) { a.memory.overruled("/d"); a.files[0].failed = "exit 1" },
			wave.Answer{Kind: wave.Refused, Partial: true, Fault: "exit 1", Path: "/p/new"}},
	} {
		a := newAsked(t)
		c.change(a)
		if got := a.answer(); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestHoldStartsAgainAfterAFailure(t *testing.T) {
	t.Parallel()
	a := newAsked(t)
	for _, step := range []struct {
		failed string
		want   time.Duration
	}{{"", time.Millisecond}, {"", time.Minute}, {"exit 1", 0}, {"", time.Millisecond}} {
		a.files[1].failed = step.failed
		if got := a.answer().For; got != step.want {
			t.Errorf("well for %s, want %s", got, step.want)
		}
		a.now = a.now.Add(time.Minute)
	}
}

func TestAnswerOfAnotherHostIsNotTrusted(t *testing.T) {
	t.Parallel()
	got := answerFrom(&apiv1.WaveAnswer{
		Kind: 99, Fault: "a\x1b[2J\nb", Path: "/not/asked", ForMs: -1, Obstacle: &apiv1.WaveObstacle{Host: []byte{1}, Refused: true},
	}, []mirror.Planned{{Path: "/p"}})
	if want := (wave.Answer{Kind: wave.Waits, Fault: "a[2J b"}); got != want {
		t.Errorf("%+v", got)
	}
}

func TestNewMirrorLearnsWhatOthersRun(t *testing.T) {
	t.Parallel()
	a := newAsked(t)
	a.status.Prefix, a.good = "/p", lastGood{a.change, true}
	ask := func(mayRead func(string) bool) *apiv1.WaveAnswer {
		return answerFill([]witness{a.witness}, &apiv1.WaveQuestion{Tests: testsMirror, Prefixes: []string{"/p"}}, mayRead)
	}
	got := ask(func(path string) bool { return path != "/p/new" })
	if got.GetKind() != apiv1.WaveAnswer_KIND_WELL || len(got.GetBehind()) != 1 || got.GetBehind()[0].GetHad() != at(1).String() {
		t.Errorf("%v", got)
	}
	a.triggers = []*apiv1.Trigger{{LastExit: new(int32(1))}}
	if got := ask(func(string) bool { return true }); got.GetKind() != apiv1.WaveAnswer_KIND_REFUSED || len(got.GetBehind()) == 0 {
		t.Errorf("a host whose command fails: %v", got)
	}
	for _, a.good = range []lastGood{{}, {known: true}} {
		if got := ask(func(string) bool { return true }); got.GetKind() != apiv1.WaveAnswer_KIND_APART {
			t.Errorf("a host without a last good state: %v", got)
		}
	}
}
