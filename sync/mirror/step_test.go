package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/trigger"
)

// guardedBench is a mirror whose commands are functions. They refuse a state with the word bad, or with a crt that is not its key.
type guardedBench struct {
	*bench
	m    *Mirror
	stop func()

	mu   sync.Mutex
	seen []string // the states that the trial saw
	down bool     // the trial fails whatever the files are
}

// guards are the ways in which a change can be kept from going live.
var guards = map[string]func(*Options){
	"waves":    func(o *Options) { o.Waves = []string{"1", "all"} },
	"check":    func(o *Options) { o.Check = []string{"check", "SYNCAGENT_STAGED", "SYNCAGENT_DIR"} },
	"in place": func(o *Options) { o.Check, o.CheckInPlace = []string{"check"}, true },
	"rollback": func(o *Options) { o.Trial = []string{"trial"} },
	"swap":     func(o *Options) { o.Trial, o.Swap = []string{"trial"}, SwapDirectory },
}

func newGuardedBench(t *testing.T, guard ...string) *guardedBench {
	g := &guardedBench{bench: newBench(t), stop: func() {}}
	for _, name := range guard {
		guards[name](&g.opt)
	}
	return g
}

// eachGuard runs a test with each guard.
func eachGuard(t *testing.T, test func(*testing.T, *guardedBench)) {
	t.Parallel()
	for name := range guards {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newGuardedBench(t, name))
		})
	}
}

// stateOf returns the files of a directory as "a=1 b=2".
func stateOf(dir string) string {
	entries, _ := os.ReadDir(dir)
	var files []string
	for _, e := range entries {
		if text, err := os.ReadFile(dir + "/" + e.Name()); err == nil && e.Name()[0] != '.' {
			files = append(files, e.Name()+"="+string(text))
		}
	}
	return strings.Join(files, " ")
}

func (g *guardedBench) command(_ context.Context, c trigger.Command, _ []byte, env []string) trigger.Result {
	g.mu.Lock()
	defer g.mu.Unlock()
	state, down := stateOf(strings.TrimPrefix(env[0], "SYNCAGENT_STAGED=")), false
	if c.Args[0] != "check" {
		state, down = stateOf(g.dir), g.down
		g.seen = append(g.seen, state)
	}
	if down || strings.Contains(state, "bad") || strings.Contains(state, "crt=2") != strings.Contains(state, "key=2") {
		return trigger.Result{Exit: 1, Err: errors.New("exit status 1")}
	}
	return trigger.Result{}
}

// restart ends the mirror, and starts another one with the same journal.
func (g *guardedBench) restart() {
	g.stop()
	g.m = g.mirror()
	g.m.run = g.command
	g.stop = g.start(g.m)
	eventually(g.t, "the first pass", func() bool { return g.m.Status().State != StateStarting })
}

func (g *guardedBench) await(state string) {
	g.t.Helper()
	eventually(g.t, "the files are "+state, func() bool { return stateOf(g.dir) == state })
}

// awaitStopped waits until so many paths wait for their turn, or were refused.
func (g *guardedBench) awaitStopped(paths int) {
	g.t.Helper()
	eventually(g.t, "the change is stopped", func() bool { return len(g.m.Snapshot().Waiting())+len(g.m.Snapshot().Refused()) == paths })
}

// awaitInTurn is await for a mirror whose turn has come.
func (g *guardedBench) awaitInTurn(state string) {
	g.t.Helper()
	eventually(g.t, "the files are "+state, func() bool {
		decideWaiting(g.m, Turn{Take: true})
		return stateOf(g.dir) == state && g.m.Status().State == StateOK
	})
}

// stopBadSite fills the directory with a good site and other files, and has the mirror stop a bad site.
func (g *guardedBench) stopBadSite(others ...op) {
	g.t.Helper()
	g.src.write(append(others, put("/p/site", "good"))...)
	g.restart()
	eventually(g.t, "the first fill", func() bool { return g.m.Status().State == StateOK })
	g.src.write(put("/p/site", "bad"))
	g.awaitStopped(1)
}

func (g *guardedBench) runs() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.seen)
}

func (g *guardedBench) setDown(down bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.down = down
}

// The repair of one half of a refused pair goes live together with the other half.
func TestChangeIsNeverSplit(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "waves", "rollback")
	g.src.write(put("/p/crt", "1"), put("/p/key", "1"))
	g.restart()
	g.src.write(put("/p/crt", "2"), put("/p/key", "wrong"))
	eventually(t, "it is refused", func() bool {
		decideWaiting(g.m, Turn{Take: true})
		return len(g.m.Snapshot().Refused()) == 2
	})
	g.src.write(put("/p/key", "2"))
	eventually(t, "both wait", func() bool { return len(g.m.Snapshot().Waiting()) == 2 })
	g.awaitInTurn("crt=2 key=2")
	if want := []string{"crt=1 key=1", "crt=2 key=wrong", "crt=1 key=1", "crt=2 key=2"}; !slices.Equal(g.runs(), want) {
		t.Errorf("the command saw %q, want %q", g.runs(), want)
	}
}

func TestStepsApplyOnTopOfTheLastGoodState(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		g.stopBadSite(put("/p/keys", "thief"), put("/p/logo", "1"), put("/p/token", "1"))
		g.src.writeFor(Revoked, del("/p/keys"))
		g.await("logo=1 site=good token=1")
		g.src.writeFor(Expired, del("/p/token"))
		g.await("logo=1 site=good")
		g.src.writeFor(Rollout, put("/p/logo", "2"))
		g.await("logo=2 site=good")
		eventually(t, "the rollout is not blamed", func() bool {
			p, _ := g.m.Progress("/p/logo")
			return p.Fault.IsZero() && !p.Trial && len(p.Due) == 0 && stateOf(g.dir) == "logo=2 site=good"
		})
		g.stop()
		if err := os.WriteFile(g.path("site"), []byte("edited"), 0o644); err != nil {
			t.Fatal(err)
		}
		g.restart()
		g.await("logo=2 site=good")
		g.src.write(put("/p/site", "better"))
		g.awaitInTurn("logo=2 site=better")
	})
}

// A file leaves the disk when its time is over, though the source only shows a next version that may not go live. A renewal with
// the same content keeps it.
func TestFileExpiresWhileItsNextVersionIsStopped(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		end := time.Now().Add(2 * time.Second)
		g.stopBadSite(put("/p/renewed", "1").until(end), put("/p/token", "1").until(end))
		g.src.write(put("/p/renewed", "1"), put("/p/token", "2"))
		g.restart()
		g.await("renewed=1 site=good")
	})
}

// No command can keep an expired value on the disk, and the command runs afterwards.
func TestCommandsCannotRefuseAnExpiry(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "check", "rollback")
	g.src.write(put("/p/crt", "2"), put("/p/key", "2"))
	g.restart()
	g.src.writeFor(Expired, del("/p/key"))
	eventually(t, "the failure is reported", func() bool {
		p, _ := g.m.Progress("/p/key")
		return p.Failed != "" && g.m.Status().State == StateIncomplete
	})
	g.await("crt=2")
}

func TestExpiredFilesAreNeverHeld(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	var puts, deletes []op
	for n := range 25 {
		path := fmt.Sprint("/p/", n)
		puts, deletes = append(puts, put(path, "secret").until(time.Now())), append(deletes, del(path))
	}
	b.src.write(puts...)
	b.mustOnce()
	b.src.write(deletes...) // the source does not say why: the journal knows
	b.mustOnce()
	b.expect(nil)
}

func TestRefusalOutlivesARestart(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "rollback")
	g.stopBadSite()
	before := g.runs()
	g.restart()
	g.awaitStopped(1)
	if p, _ := g.m.Progress("/p/site"); !strings.Contains(p.Fault.String(), "rolled back") || !slices.Equal(g.runs(), before) {
		t.Errorf("fault %q; the command saw %q", p.Fault, g.runs())
	}
	g.opt.Trial = []string{"another"}
	g.restart()
	if len(g.runs()) == len(before) {
		t.Error("another command did not get the change")
	}
}

// The run for the old files is owed until it succeeds, though the source has the old value again and the mirror restarts.
func TestG9_RunAfterARollbackIsOwed(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "rollback")
	g.src.write(put("/p/site", "good"))
	g.restart()
	g.setDown(true)
	g.src.write(put("/p/site", "bad"))
	g.awaitStopped(1)
	g.src.write(put("/p/site", "good"))
	g.awaitStopped(0)
	g.restart()
	if p, _ := g.m.Progress("/p/site"); len(p.Due) == 0 || p.Failed == "" || g.m.Status().State != StateIncomplete {
		t.Errorf("progress %+v, status %+v", p, g.m.Status())
	}
	g.setDown(false)
	eventually(t, "a run succeeds", func() bool {
		p, _ := g.m.Progress("/p/site")
		return len(p.Due) == 0 && g.m.Status().State == StateOK
	})
}

// A command that fails with the present files says nothing about a version that has not had its turn.
func TestRepairIsNotBlamedForAnOwedRun(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "waves", "rollback")
	g.stopBadSite()
	g.setDown(true)
	eventually(t, "the command fails with the old files too", func() bool {
		decideWaiting(g.m, Turn{Take: true})
		p, _ := g.m.Progress("/p/site")
		return p.Failed != ""
	})
	g.src.write(put("/p/site", "repaired"))
	g.restart()
	if p, _ := g.m.Progress("/p/site"); !p.Fault.IsZero() || p.Failed == "" || len(g.m.Snapshot().Waiting()) != 1 {
		t.Errorf("progress %+v, waiting %v", p, g.m.Snapshot().Waiting())
	}
}

func TestConfirmationTakesAStoppedChange(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		g.stopBadSite()
		g.m.ConfirmChange(append(g.m.Snapshot().Waiting(), g.m.Snapshot().Refused()...))
		g.awaitStopped(0)
		g.await("site=bad")
		g.src.writeFor(Accepted, put("/p/site", "bad too"))
		eventually(t, "the change for all hosts stays", func() bool {
			p, _ := g.m.Progress("/p/site")
			return stateOf(g.dir) == "site=bad too" && !p.Trial && len(g.m.Snapshot().Refused()) == 0
		})
	})
}

// A pass can find a confirmation in the source before the watch has reported all of its paths.
func TestAcceptedChangeTakesItsConfirmedRemovalsAlong(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "rollback")
	var puts, deletes []op
	confirmed := map[string]Absence{}
	for n := range 21 {
		path := fmt.Sprint("/p/old", n)
		puts = append(puts, put(path, "x"))
		deletes = append(deletes, del(path))
		confirmed[path] = Confirmed
	}
	g.stopBadSite(puts...)
	g.src.write(deletes...)
	eventually(t, "the removals are held", func() bool { return g.m.Status().State == StateHeld })
	g.src.mu.Lock()
	g.src.causes = confirmed
	g.src.mu.Unlock()
	g.src.writeFor(Accepted, put("/p/site", "bad too"))
	g.await("site=bad too")
}

// As after a reboot with the directory in memory.
func TestLostDirectoryIsFilledWithTheLastGoodState(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		g.stopBadSite(put("/p/logo", "1"))
		g.src.write(put("/p/new", "1"))
		g.awaitStopped(2)
		g.stop()
		if err := os.RemoveAll(g.dir); err != nil {
			t.Fatal(err)
		}
		g.restart()
		g.await("logo=1 site=good")
		g.awaitStopped(2)
		g.src.write(put("/p/site", "better"))
		g.awaitInTurn("logo=1 new=1 site=better")
	})
}

func TestNewHostFillsWithWhatOthersRun(t *testing.T) {
	t.Parallel()
	for _, kept := range []bool{true, false} {
		old := newGuardedBench(t, "waves")
		old.stopBadSite(put("/p/logo", "1"))
		old.src.write(put("/p/new", "1"))
		old.awaitStopped(2)
		g := newGuardedBench(t, "waves")
		g.src = old.src
		g.opt.Running = func(context.Context) (map[string]record.Version, bool, error) {
			differs, known := old.m.LastGood()
			return differs, known, nil
		}
		want, waiting := "logo=1 site=good", 2
		if !kept {
			g.src.mu.Lock()
			clear(g.src.past)
			g.src.mu.Unlock()
			want, waiting = "", 3
		}
		g.restart()
		g.awaitStopped(waiting)
		g.await(want)
		if notes := strings.Join(g.m.Status().Notes, "\n"); strings.Contains(notes, "last good version of /p/site") == kept {
			t.Errorf("notes: %s", notes)
		}
		g.src.write(put("/p/site", "better"))
		g.awaitInTurn("logo=1 new=1 site=better")
	}
}

// A first fill waits for no turn, so a write that joined it while its command waits for the restart lock would skip the waves.
func TestFillThatWaitsForTheLockLeavesLaterWritesToTheWaves(t *testing.T) {
	t.Parallel()
	for vouched, want := range map[bool]string{true: "site=first", false: "site=later"} { // unproven files may need the write as a repair
		g := newGuardedBench(t, "waves", "rollback")
		var granted atomic.Bool
		var asked atomic.Int64
		g.opt.MayRun = func() bool {
			asked.Add(1)
			return granted.Load()
		}
		g.opt.Running = func(context.Context) (map[string]record.Version, bool, error) { return nil, vouched, nil }
		write := func(ops ...op) {
			g.src.write(ops...)
			before := asked.Load()
			eventually(t, "the mirror has asked for the lock again", func() bool { return asked.Load() > before+4 })
		}
		g.src.write(put("/p/site", "first"), put("/p/key", "1"))
		g.m = g.mirror()
		g.m.run = g.command
		g.start(g.m)
		g.await("key=1 site=first")
		write(del("/p/key"))
		g.await("site=first") // a removal may be a revocation
		write(put("/p/site", "later"))
		g.await(want)
		granted.Store(true)
		g.awaitInTurn("site=later")
		g.mu.Lock()
		if g.seen[0] != want {
			t.Errorf("vouched %v: the command has seen %q", vouched, g.seen)
		}
		g.mu.Unlock()
	}
}

// A delete ends the wait, since it may be a revocation. The bad write that has come before it must not join the fill then.
func TestFillThatGivesWayAsksOtherHostsAgain(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "waves", "rollback")
	var granted, written atomic.Bool
	var asked atomic.Int64
	g.opt.MayRun = granted.Load
	good := g.src.write(put("/p/key", "1"), put("/p/site", "good"))
	g.opt.Running = func(context.Context) (map[string]record.Version, bool, error) {
		asked.Add(1)
		if written.Load() {
			return map[string]record.Version{"/p/site": good}, true, nil
		}
		return nil, true, nil
	}
	g.m = g.mirror()
	g.m.run = g.command
	g.start(g.m)
	g.await("key=1 site=good")
	written.Store(true)
	g.src.write(put("/p/site", "bad"))
	g.src.write(del("/p/key"))
	g.await("site=good")
	granted.Store(true)
	g.awaitStopped(1)
	if seen := g.runs(); !slices.Equal(seen, []string{"site=good"}) || asked.Load() < 2 {
		t.Errorf("after %d questions, the command has seen %q", asked.Load(), seen)
	}
}

// Other hosts that fill at the same time would take a mirror that says ok, and holds nothing back, for one that runs the source's state.
func TestFillWithEarlierFilesIsNotOK(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "waves")
	g.src.write(put("/p/site", "good"), put("/p/extra", "bad"))
	g.opt.Running = func(context.Context) (map[string]record.Version, bool, error) {
		return map[string]record.Version{"/p/extra": {}}, true, nil
	}
	between := make(chan State, 2) // before each session
	g.opt.Await = func(context.Context) error {
		select {
		case between <- g.m.Status().State:
		default:
		}
		return nil
	}
	g.restart()
	g.awaitStopped(1)
	if first, second := <-between, <-between; first != StateStarting || second != StateStarting {
		t.Errorf("the states are %s and %s", first, second)
	}
}

// A version for which a trigger gave up is not good, and a restart does not make it so.
func TestGivingUpOutlivesARestart(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	start := func() (*Mirror, func()) {
		b.opt.Triggers = trigger.New(trigger.Options{DebounceMin: time.Millisecond, Specs: []trigger.Spec{
			{Name: "t", Path: "/p", Command: "grep -q good '" + b.path("site") + "'", Attempts: 1, Timeout: time.Minute},
		}})
		m := b.mirror()
		return m, b.start(m)
	}
	ran := func(m *Mirror, v record.Version) func() bool {
		return func() bool { p, _ := m.Progress("/p/site"); return p.Version == v && len(p.Due) == 0 }
	}
	good := b.src.write(put("/p/site", "good"))
	m, stop := start()
	eventually(t, "the first run", ran(m, good))
	bad := b.src.write(put("/p/site", "bad"))
	eventually(t, "it gives up", ran(m, bad))
	stop()
	m, _ = start()
	eventually(t, "the start", func() bool { return m.Status().State == StateOK })
	if why, _ := b.opt.Triggers.Failed("/p/site"); !strings.Contains(why, "given up") {
		t.Errorf("the failure is %q", why)
	}
	if got, _ := m.LastGood(); !maps.Equal(got, map[string]record.Version{"/p/site": good}) {
		t.Errorf("the last good state is %v", got)
	}
	eventually(t, "the repair runs", ran(m, b.src.write(put("/p/site", "good again"))))
	if got, _ := m.LastGood(); len(got) > 0 {
		t.Errorf("the last good state is %v", got)
	}
}

func TestG13_RolloutThatIsTakenBackRestoresFilesOfOthers(t *testing.T) {
	t.Parallel()
	for _, guard := range [][]string{nil, {"check"}, {"swap"}} {
		g := newGuardedBench(t, guard...)
		g.write("default", "package")
		g.write("same", "package")
		g.src.write(put("/p/site", "good"))
		g.restart()
		g.src.writeFor(Rollout, put("/p/default", "new"), put("/p/same", "package"), put("/p/added", "new"))
		g.await("added=new default=new same=package site=good")
		g.restart()
		g.src.writeFor(TakenBack, del("/p/default"), del("/p/same"), del("/p/added"))
		eventually(t, "it is taken back", func() bool { return g.m.Status().Files == 1 })
		g.await("default=package same=package site=good")
	}
}
