package gates

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// asked is a host with one mirror that is asked about a change of two paths. At first it has run the change well.
type asked struct {
	inquiry
	gatedState
	good   state.LastGood
	gate   *Gate
	memory *waveMemory
}

func at(hlc int) record.Version { return record.Version{HLC: record.HLC(hlc)} }

func never(string) bool { return false }

func newAsked(t *testing.T) *asked {
	return askedAbout(t, []mirror.Planned{{Path: "/p/new", Version: at(20), Had: at(2)}, {Path: "/p/old", Version: at(10), Had: at(1)}})
}

func askedAbout(t *testing.T, change []mirror.Planned) *asked {
	a := &asked{memory: openWaveMemory(filepath.Join(t.TempDir(), "waves.json"), quiet())}
	a.inquiry = inquiry{change: change, stored: map[string]state.Stored{}, tests: state.TestsMirror | state.TestsCommand, commands: map[string]bool{}, now: time.Now()}
	a.gate = (&Host{memory: a.memory, claims: restoreClaims(a.memory)}).NewGate("/d", state.WaveSettings{Steps: wave.Steps{"1", "all"}, Tests: state.TestsMirror | state.TestsCommand | state.TestsCheck})
	a.Status = &apiv1.Mirror{State: string(mirror.StateOK)}
	for _, p := range change {
		a.stored[p.Path], a.inquiry.commands[p.Path] = state.Stored{Version: p.Version}, true
		pass := progress.Verdict{Change: uint64(p.Version.HLC), Result: progress.ResultPassed, Since: a.now}
		pass.Tests, pass.InTurn = progress.TestCheck|progress.TestCommand, true
		a.files = append(a.files, state.File{Version: p.Version, Verdict: pass, Mirrored: true})
	}
	a.memory.took("/d", change, 7, progress.Verdict{}, never)
	return a
}

func (a *asked) states() []gatedState {
	a.gatedState.gate = a.gate.snapshot()
	a.gate.memory.complete(a.gatedState.gate)
	return []gatedState{a.gatedState}
}

func (a *asked) forFill() []fillState { return []fillState{{gatedState: a.states()[0], Good: a.good}} }

func (a *asked) answer() wave.Answer {
	answer, _ := a.summarize(a.states())
	return answerFrom(messageOf(answer.Answer), a.change)
}

func (a *asked) each(change func(*state.File)) {
	for i := range a.files {
		change(&a.files[i])
	}
}

// refuse has a command refuse the change, so that the old files stay.
func (a *asked) refuse() {
	for i, p := range a.change {
		a.files[i].Progress = mirror.Progress{Version: p.Had, Fault: holdup.Fault("the check refused it"), FaultOf: p.Version}
		a.files[i].Next = progress.Verdict{Result: progress.ResultRefused, Failure: progress.FailureCheck}
	}
}

// refuseAside is refuse for values that are set aside, behind a change with that result.
func (a *asked) refuseAside(before progress.Result) {
	a.refuse()
	a.each(func(f *state.File) { f.Aside = true })
	a.memory.took("/d"+asideSuffix, a.change, 7, progress.Verdict{}, never)
	a.Last.Result = before
}

// fail has a trigger fail with the file of a path.
func (a *asked) fail(i int) {
	a.files[i].Verdict.Result, a.files[i].Verdict.Why = progress.ResultRefused, "exit 1"
}

func (a *asked) forgetTried() {
	a.memory.update("/d", func(g *gateMemory) bool {
		g.Tried = nil
		return true
	})
}

// outOfTurn has the files come without the gate, as by an edit, a confirmation, a first fill or an earlier release.
func (a *asked) outOfTurn() {
	a.forgetTried()
	a.each(func(f *state.File) { f.Verdict.InTurn = false })
}

// tookOnly has the gate let only one version through, so that the mirror lacks the newer path of the change.
func (a *asked) tookOnly(path string, v record.Version) {
	a.memory.took("/d", []mirror.Planned{{Path: path, Version: v}}, 7, progress.Verdict{}, never)
	a.files[0].Progress = mirror.Progress{Version: a.change[0].Had}
}

// runs has a command run with the file of a path.
func (a *asked) runs(i int) { a.files[i].Verdict.Result = progress.ResultOpen }

func (a *asked) runsFor(since, timeout time.Duration) {
	a.runs(0)
	a.now, a.CommandsTake = a.now.Add(since), timeout
}

// wait has the change wait at the gate.
func (a *asked) wait(o wave.Blocker) {
	a.gate.current.queued, a.gate.current.last = versionsOf(a.change), decision{blocker: o, at: a.now}
}

// holdsOlderFor has the mirror run the older path well for some time, while the newer one waits at the gate.
func (a *asked) holdsOlderFor(since time.Duration, o wave.Blocker) {
	a.tookOnly("/p/old", at(10))
	a.now = a.now.Add(since)
	a.gate.current.queued, a.gate.current.last = versionsOf(a.change[:1]), decision{blocker: o, at: a.now}
}

// failedAt has the mirror fail since a version of the older path.
func (a *asked) failedAt(v record.Version) {
	a.memory.gates["/d"].FailsAt, a.memory.gates["/d"].FailsVersion = "/p/old", v.String()
}

// render makes both mirrors templates, and has the files rendered from one.
func (a *asked) render(digest string) {
	a.tests, a.gate.Tests = state.TestsTemplate|state.TestsCommand, state.TestsTemplate|state.TestsCommand
	a.inquiry.template, a.Mirror.Template = "asking", digest
	a.each(func(f *state.File) { f.Verdict.Template = digest })
}

func TestG14_OnlyARecordedPassOfTheSameTestsCounts(t *testing.T) {
	t.Parallel()
	healthy := wave.Answer{Kind: wave.Healthy, For: time.Millisecond, Hosts: 7}
	partly, apart := healthy, wave.Answer{Kind: wave.NotParticipating, Partial: true}
	partly.Partial = true
	tries, unwritten := wave.Answer{Kind: wave.Tries}, wave.Answer{Kind: wave.NotParticipating, Partial: true, Queued: true}
	refusal := wave.Answer{Kind: wave.Refused, Fault: "the check refused it", Path: "/p/old", Grounds: progress.FailureCheck}
	stop := wave.Blocker{Host: wave.ID{1}, Refused: true, Fault: "no", Path: "/p/old"}
	stopNew := wave.Blocker{Host: wave.ID{1}, Refused: true, Fault: "no", Path: "/p/new"}
	next := func(r progress.Result) func(*asked) {
		return func(a *asked) { a.refuse(); a.each(func(f *state.File) { f.Next.Result = r }) }
	}
	for _, c := range []struct {
		name   string
		change func(*asked)
		want   wave.Answer
	}{
		{"it ran the change", func(*asked) {}, healthy},
		{"it has restarted since", func(a *asked) { a.gate.memory = openWaveMemory(a.memory.file.Name(), quiet()) }, healthy},
		{"it has lost the memory of its gate", func(a *asked) { a.forgetTried() }, healthy},
		{"it ran it a minute ago", func(a *asked) { a.now = a.now.Add(time.Minute) }, wave.Answer{Kind: wave.Healthy, For: time.Minute, Hosts: 7}},
		{"a command succeeded only just now", func(a *asked) { a.now = a.now.Add(time.Minute); a.files[1].Verdict.Since = a.now }, healthy},
		{"it deleted the file", func(a *asked) {
			a.stored["/p/new"], a.files[0].Version = state.Stored{Version: at(20), Deleted: true}, record.Version{}
		}, healthy},
		{"the files were edited, confirmed or first filled there", (*asked).outOfTurn, apart},
		{"it has no verdict", func(a *asked) { a.files[0].Verdict = progress.Verdict{} }, tries},
		{"it mirrors one of the paths", func(a *asked) { a.files[1].Mirrored = false }, partly},
		{"it has no command", func(a *asked) { a.gate.Tests = state.TestsMirror | state.TestsCheck }, partly},
		{"its command is for other paths", func(a *asked) { a.files[0].Verdict.Tests = progress.TestCheck }, partly},
		{"so is that of the asking mirror", func(a *asked) { a.files[0].Verdict.Tests, a.inquiry.commands["/p/new"] = progress.TestCheck, false }, healthy},
		{"its check saw the old files", func(a *asked) { a.files[0].Unchecked = true }, partly},
		{"it cannot read its triggers", func(a *asked) { a.files[0].Verdict.Result = progress.ResultUnjudged }, partly},
		{"it has no probe", func(a *asked) { a.tests |= state.TestsProbe }, partly},
		{"its probe has not run", func(a *asked) { a.tests |= state.TestsProbe; a.gate.Tests |= state.TestsProbe }, partly},
		{"its probe has passed", func(a *asked) {
			a.tests |= state.TestsProbe
			a.gate.Tests |= state.TestsProbe
			a.each(func(f *state.File) { f.Verdict.Tests |= progress.TestProbe })
		}, wave.Answer{Kind: wave.Healthy, For: state.DefaultHold, Hosts: 7}},
		{"it is a template", func(a *asked) { a.gate.Tests = state.TestsTemplate | state.TestsCommand }, partly},
		{"it has the same template", func(a *asked) { a.render("asking") }, healthy},
		{"it has another template", func(a *asked) { a.render("other") }, partly},
		{"it had another template", func(a *asked) { a.render("other"); a.Mirror.Template = "asking" }, partly},
		{"it waits with another template", func(a *asked) { a.render("other"); a.wait(wave.Blocker{}) }, wave.Answer{Kind: wave.Waits, Queued: true, Partial: true}},
		{"a command is due, or it may be rolled back", func(a *asked) { a.files[0].Verdict.Result = progress.ResultOpen }, tries},
		{"its store has another version", func(a *asked) {
			a.stored["/p/new"] = state.Stored{Version: at(21)}
			a.now = a.now.Add(state.DefaultHold)
		}, wave.Answer{Kind: wave.Waits}},
		{"so it has during the hold of the rest", func(a *asked) { a.stored["/p/new"] = state.Stored{Version: at(21)} }, tries},
		{"its check refused", (*asked).refuse, refusal},
		{"it could not write the files, or its check refused the old ones", next(progress.ResultUnjudged), unwritten},
		{"it tries again to write them", next(progress.ResultOpen), tries},
		{"it refused, and has not seen the repair", func(a *asked) { a.refuse(); a.stored["/p/new"] = state.Stored{Version: at(10)} }, wave.Answer{Kind: wave.Waits}},
		{"it refused, and tries the repair", func(a *asked) { a.refuse(); a.files[0].FaultOf = at(10) }, tries},
		{"its command failed", func(a *asked) { a.fail(0) }, wave.Answer{Kind: wave.Refused, Fault: "exit 1", Path: "/p/new"}},
		{"its command failed before, and runs for the repair", func(a *asked) { a.fail(1); a.files[0].Verdict.Result = progress.ResultOpen }, tries},
		{"its command failed before, and the repair is next", func(a *asked) { a.fail(0); a.files[0].Version = at(2) }, tries},
		{"its command runs, and it has not come to a later write", func(a *asked) { a.tookOnly("/p/old", at(10)); a.runs(1) }, tries},
		{"its command runs, and a later write has not arrived", func(a *asked) {
			a.tookOnly("/p/old", at(10))
			a.runs(1)
			a.stored["/p/new"] = state.Stored{Version: at(2)}
		}, tries},
		{"its command runs, and a later write waits at the gate", func(a *asked) {
			a.tookOnly("/p/old", at(10))
			a.runs(1)
			a.gate.current.queued = versionsOf(a.change[:1])
		}, tries},
		{"its hold runs, and a later write waits at the gate", func(a *asked) { a.holdsOlderFor(time.Second, wave.Blocker{}) }, wave.Answer{Kind: wave.Tries, For: time.Second}},
		{"its hold is over, and a later write waits", func(a *asked) { a.holdsOlderFor(state.DefaultHold, wave.Blocker{}) }, wave.Answer{Kind: wave.Waits, Queued: true}},
		{"its hold runs, and a later write is stopped", func(a *asked) { a.holdsOlderFor(time.Second, stopNew) }, wave.Answer{Kind: wave.Waits, Queued: true, Obstacle: stopNew}},
		{"it refused its own part of the write, whose successor waits at the gate", func(a *asked) {
			a.tookOnly("/p/new", at(15))
			a.wait(wave.Blocker{})
			a.replaces = map[string]record.Version{"/p/new": at(15)}
			a.Last = progress.Verdict{Result: progress.ResultRefused, Failure: progress.FailureCommand}
		}, wave.Answer{Kind: wave.Waits, Queued: true, Path: "/p/new", Grounds: progress.FailureCommand}},
		{"it rolls back, and has not come to a later write", func(a *asked) { a.refuse(); a.tookOnly("/p/old", at(10)) }, tries},
		{"it checks a version that has been replaced since", func(a *asked) { a.tookOnly("/p/old", at(5)); a.files[1].Version = at(1) }, tries},
		{"its files do not follow the store", func(a *asked) { a.tookOnly("/p/old", at(1)); a.files[1].Version = at(1) }, wave.Answer{Kind: wave.Waits}},
		{"its command is slow, but within its timeout", func(a *asked) { a.runsFor(8*time.Minute, 10*time.Minute) }, wave.Answer{Kind: wave.Tries, For: time.Minute}},
		{"its command is long overdue", func(a *asked) { a.runsFor(8*time.Minute, time.Minute) }, tries},
		{"it refused an earlier version that nobody runs", func(a *asked) { a.refuse(); a.failedAt(at(5)) }, refusal},
		{"it fails with what the others run", func(a *asked) { a.refuse(); a.failedAt(at(1)) }, apart},
		{"it failed, and has recovered", func(a *asked) {
			a.failedAt(at(1))
			a.gate.Note(&state.Full{Status: a.Status, Last: progress.Verdict{Result: progress.ResultPassed}})
			a.refuse()
		}, refusal},
		{"it has recovered while a local edit stays", func(a *asked) {
			a.failedAt(at(1))
			held := &apiv1.Mirror{State: string(mirror.StateHeld), Cause: alarmcode.CauseEdited}
			a.gate.Note(&state.Full{Status: held, Last: progress.Verdict{Result: progress.ResultPassed}})
			a.refuse()
		}, refusal},
		{"its service stopped with the change", func(a *asked) { a.Status.State = state.Gone }, tries},
		{"its service stopped before", func(a *asked) { a.Status.State = state.Gone; a.outOfTurn() }, apart},
		{"it holds the change", func(a *asked) { a.wait(stop) }, wave.Answer{Kind: wave.Waits, Queued: true, Obstacle: stop}},
		{"it holds it behind another change", func(a *asked) { a.wait(wave.Blocker{Host: wave.ID{1}, Refused: true, Path: "/secret"}) }, apart},
		{"it ran it, and holds another change", func(a *asked) {
			a.wait(wave.Blocker{Host: wave.ID{1}, Refused: true, Path: "/secret"})
			a.gate.current.queued = nil
		}, healthy},
		{"it holds a file that is deleted by now", func(a *asked) {
			a.wait(wave.Blocker{Host: wave.ID{1}, Refused: true, Path: "/p/bad"})
			a.gate.current.queued["/p/bad"], a.stored["/p/bad"] = at(5), state.Stored{Version: at(30), Deleted: true}
		}, wave.Answer{Kind: wave.Waits}},
		{"it holds more, which may be what was refused", func(a *asked) { a.wait(stop); a.gate.current.queued["/p/bad"] = at(15) }, wave.Answer{Kind: wave.Waits, Queued: true}},
		{"it has refused a backend behind a change that the others run", func(a *asked) { a.refuseAside(progress.ResultRefused) }, apart},
		{"it has refused a backend, and tries the repair before it", func(a *asked) { a.refuseAside(progress.ResultOpen) }, tries},
		{"it refuses backends that have taken the place of a repaired change", func(a *asked) {
			a.memory.took("/d", []mirror.Planned{{Path: "/p/typo", Version: at(5)}}, 7, progress.Verdict{}, never)
			a.memory.took("/d", []mirror.Planned{{Path: "/p/typo", Version: at(30)}}, 7, progress.Verdict{Result: progress.ResultRefused}, never)
			a.gate.Note(&state.Full{Status: &apiv1.Mirror{State: string(mirror.StateSyncing)}, Refused: a.change})
			a.refuse()
		}, refusal},
		{"its command fails with files that came under an earlier release", func(a *asked) { a.outOfTurn(); a.fail(0) },
			wave.Answer{Kind: wave.Refused, Partial: true, Fault: "exit 1", Path: "/p/new"}},
	} {
		a := newAsked(t)
		c.change(a)
		if got := a.answer(); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

// The others go past an unclear refusal after some seconds, and past a check under their lock at once.
func TestG14_RefusalIsNotHiddenByAWeakerOneOfAnotherMirror(t *testing.T) {
	t.Parallel()
	for _, kinds := range [][2]progress.FailureKind{
		{progress.FailureCommand, progress.FailureCheck}, {progress.FailureCommand, progress.FailureUnclear}, {progress.FailureCheck, progress.FailureUnclear},
	} {
		failed, other := newAsked(t), newAsked(t)
		failed.fail(0)
		other.fail(0)
		failed.files[0].Verdict.Failure, other.files[0].Verdict.Failure = kinds[0], kinds[1]
		want := failed.answer()
		for i, pair := range [][2]*asked{{failed, other}, {other, failed}} {
			got, _ := failed.summarize(append(pair[0].states(), pair[1].states()...))
			a, b := pair[0].answer(), pair[1].answer()
			for how, got := range map[string]wave.Answer{"one path": got.Answer, "one write": withOtherParts(a, b, nil), "two questions": together(a, b)} {
				if got != want {
					t.Errorf("%s, kinds %d, order %d: %+v", how, kinds, i, got)
				}
			}
		}
	}
}

func TestG17_OnlyAFailedCheckUnderTheSameLockStopsNobody(t *testing.T) {
	t.Parallel()
	mate, stranger := wave.ID{1}, wave.ID{2}
	refusal := func(grounds progress.FailureKind) wave.Answer {
		return wave.Answer{Kind: wave.Refused, Grounds: grounds}
	}
	behind := func(host wave.ID, grounds progress.FailureKind) wave.Answer {
		return wave.Answer{Kind: wave.Waits, Queued: true, Obstacle: wave.Blocker{Host: host, Refused: true, Grounds: grounds}}
	}
	for _, c := range []struct {
		name   string
		host   wave.ID
		answer wave.Answer
		stands bool
	}{
		{"a check", mate, refusal(progress.FailureCheck), false},
		{"a restart or probe", mate, refusal(progress.FailureCommand), true},
		{"a check outside the lock", stranger, refusal(progress.FailureCheck), true},
		{"a host that stays behind a check", stranger, behind(mate, progress.FailureCheck), false},
		{"or behind a restart", stranger, behind(mate, progress.FailureCommand), true},
		{"or behind a check outside the lock", mate, behind(stranger, progress.FailureCheck), true},
	} {
		got := withoutCheckRefusal(c.host, c.answer, map[wave.ID]bool{mate: true})
		if (got == c.answer) != c.stands {
			t.Errorf("%s: %+v", c.name, got)
		}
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
	a.Status.Prefix, a.good = "/p", state.LastGood{Behind: a.change, Known: true}
	ask := func(mayRead func(string) bool) *apiv1.FillAnswer {
		return answerFill(a.forFill(), &apiv1.FillQuestion{Tests: state.TestsMirror, Prefixes: []string{"/p"}}, mayRead)
	}
	got := ask(func(path string) bool { return path != "/p/new" })
	if got.GetKind() != apiv1.FillAnswer_KIND_WORKS || len(got.GetBehind()) != 1 || got.GetBehind()[0].GetHad() != at(1).String() {
		t.Errorf("%v", got)
	}
	a.Unsettled = []progress.Verdict{{Change: 1, Result: progress.ResultRefused}}
	if got := ask(func(string) bool { return true }); got.GetKind() != apiv1.FillAnswer_KIND_FAILS || len(got.GetBehind()) == 0 {
		t.Errorf("a host whose command fails: %v", got)
	}
	for _, a.good = range []state.LastGood{{}, {Known: true}} {
		if got := ask(func(string) bool { return true }); got.GetKind() != apiv1.FillAnswer_KIND_NO_MIRROR {
			t.Errorf("a host without a last good state: %v", got)
		}
	}
}

// Otherwise two hosts could each wait for the other to finish a write: one that has run a part of it, and one with an override.
func TestHostThatKeptItsTextDoesNotTryAWriteWhoseOtherPartsWait(t *testing.T) {
	for _, c := range []struct {
		sameText    bool
		other, want wave.Kind
	}{
		{true, wave.Waits, wave.Healthy},
		{true, wave.Tries, wave.Tries},
		{true, wave.Refused, wave.Refused},
		{false, wave.Waits, wave.Tries},
	} {
		a := newAsked(t)
		a.each(func(f *state.File) { f.SameText = c.sameText })
		if got := withOtherParts(a.answer(), wave.Answer{Kind: c.other}, a.states()); got.Kind != c.want {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }
