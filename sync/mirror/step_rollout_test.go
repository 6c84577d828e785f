package mirror

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/holdup"
	"syncagent/internal/record"
)

// begin has a rollout reach the source, and returns the files of the store. No watch reports it.
func (s *fakeSource) begin(ops ...op) (stored map[string]fakeFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	stored, log := maps.Clone(s.files), s.log
	s.writeLocked(ops...)
	s.log, s.causes, s.rolledOut = log, map[string]Absence{}, map[record.Version]Absence{}
	for _, o := range ops {
		s.causes[o.path] = Rollout
		if f, put := s.files[o.path]; put {
			s.rolledOut[f.Version] = Late
		}
	}
	return stored
}

// takeBack shows the store again. As in an agent, the paths that the rollout had removed have no cause.
func (s *fakeSource) takeBack(stored map[string]fakeFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files, s.causes = stored, nil
	for v := range s.rolledOut {
		s.rolledOut[v] = TakenBack
	}
}

func TestG13_TakingBackReturnsToTheLastGoodState(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		g.stopBadSite(put("/p/logo", "1"))
		stored := g.src.begin(put("/p/site", "better"), del("/p/logo"), put("/p/added", "new"))
		g.restart()
		g.await("added=new site=better")
		g.stop()
		g.src.takeBack(stored)
		g.restart()
		g.await("logo=1 site=good")
		g.awaitStopped(1)
		if split := func(state string) bool { return state == "site=good" || state == "site=bad" }; slices.ContainsFunc(g.runs(), split) {
			t.Errorf("the command saw %q", g.runs())
		}
	})
}

func TestG14_RolloutDoesNotLetTheStoppedVersionThrough(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "waves", "rollback")
	g.stopBadSite()
	g.src.begin(put("/p/site", "better"))
	decideWaiting(g.m, Turn{Why: holdup.Reason{Kind: holdup.WaitOther, Cause: "the mirror looks again before its watch has reported anything"}})
	eventually(t, "the command runs", func() bool { return len(g.runs()) > 1 })
	if strings.Contains(strings.Join(g.runs(), " "), "bad") {
		t.Errorf("the command saw %q", g.runs())
	}
}

func TestFileThatARolloutHasDeletedDoesNotComeBack(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "waves")
	g.stopBadSite(put("/p/logo", "1"))
	g.src.begin(del("/p/logo"))
	g.restart()
	g.await("site=good")
	g.src.writeFor(Gone, del("/p/logo")) // the rollout ends
	g.restart()
	g.src.write(put("/p/logo", "2"))
	g.awaitStopped(2)
	if got := stateOf(g.dir); got != "site=good" {
		t.Errorf("the files are %s", got)
	}
}

func TestHostThatMissedTheEndOfARolloutRestoresNoDeletedFile(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "waves")
	g.stopBadSite(put("/p/logo", "1"))
	g.src.begin(del("/p/logo"), put("/p/site", "better"))
	g.restart()
	g.await("site=better")
	g.stop()
	g.src.writeFor(Gone, put("/p/site", "better"), del("/p/logo")) // the rollout ends
	g.src.writeFor(Gone, put("/p/logo", "2"))
	g.restart()
	eventually(t, "the new value waits", func() bool { return len(g.m.Snapshot().Waiting()) > 0 })
	if got := stateOf(g.dir); got != "site=better" {
		t.Errorf("the files are %s", got)
	}
}

func TestPathOfARolloutCanBeExcluded(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "rollback")
	g.src.write(put("/p/site", "good"), put("/p/logo", "1"))
	g.restart()
	g.await("logo=1 site=good")
	g.stop()
	g.src.begin(put("/p/site", "better"), put("/p/logo", "2"))
	g.opt.Exclude = []string{"logo"}
	g.restart()
	g.await("logo=1 site=better")
}

func TestLostFileComesBackIfARolloutCannotBeUndone(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "waves")
	g.stopBadSite(put("/p/logo", "1"))
	g.src.write(put("/p/logo", "2"))
	g.awaitStopped(2)
	stored := g.src.begin(put("/p/site", "better"))
	g.restart()
	g.await("logo=1 site=better")
	g.stop()
	g.src.takeBack(stored)
	maps.DeleteFunc(g.src.past, func(_ record.Version, f fakeFile) bool { return string(f.value) == "good" })
	if err := os.Remove(g.path("logo")); err != nil {
		t.Fatal(err)
	}
	g.restart()
	if got := stateOf(g.dir); got != "logo=1 site=better" {
		t.Errorf("the files are %s", got)
	}
}

func TestG13_RolloutThatIsTakenBackRestoresLocalEdits(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		g.opt.Drift, g.opt.MaxDelete = DriftKeep, 1
		g.src.write(put("/p/edited", "old"), put("/p/dropped", "old"), put("/p/removed", "old"), put("/p/plain", "old"))
		g.restart()
		g.await("dropped=old edited=old plain=old removed=old")
		g.stop()
		g.write("edited", "mine")
		g.write("dropped", "mine")
		file, err := filepath.EvalSymlinks(g.path("removed"))
		if err := errors.Join(err, os.Remove(file)); err != nil {
			t.Fatal(err)
		}
		stored := g.src.begin(put("/p/edited", "new"), del("/p/dropped"), put("/p/removed", "new"), put("/p/plain", "new"))
		g.restart()
		g.await("edited=new plain=new removed=new")
		g.stop()
		g.src.takeBack(stored)
		g.restart()
		g.await("dropped=mine edited=mine plain=old")
	})
}

func TestEditThatAFinishedRolloutReplacedIsNotKept(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t)
	g.opt.Drift = DriftKeep
	g.src.write(put("/p/site", "old"))
	g.restart()
	g.stop()
	g.write("site", "mine")
	g.src.begin(put("/p/site", "new"))
	g.restart()
	saved := func() bool {
		dirs, _ := filepath.Glob(g.state + "/*-rollout*")
		return len(dirs) > 0
	}
	if !saved() {
		t.Fatal("the edit is not saved")
	}
	g.src.writeFor(Gone, put("/p/site", "new"))
	eventually(t, "the copy goes", func() bool { return !saved() })
	g.await("site=new")
}

func TestEndOfARolloutDoesNotLoadARefusedFileAgain(t *testing.T) {
	t.Parallel()
	for logo, wantTries := range map[string]int{"2": 1, "3": 2} { // other bytes may be the repair
		t.Run(logo, func(t *testing.T) {
			t.Parallel()
			g := newGuardedBench(t, "rollback")
			g.stopBadSite(put("/p/logo", "1"))
			awaitRefusal := func(logo string) {
				g.restart()
				eventually(t, "the site is refused beside the logo", func() bool {
					return g.m.Status().State == StateIncomplete && stateOf(g.dir) == "logo="+logo+" site=good"
				})
				g.stop()
			}
			g.stop()
			before := len(g.runs())
			g.src.begin(put("/p/logo", "2"))
			awaitRefusal("2")
			g.src.rolledOut = nil // the rollout ends
			g.src.writeFor(Rollout, put("/p/logo", logo))
			awaitRefusal(logo)
			tries := slices.DeleteFunc(g.runs()[before:], func(state string) bool { return !strings.Contains(state, "bad") })
			if len(tries) != wantTries {
				t.Errorf("the command saw %q, want %d tries of the bad site", g.runs()[before:], wantTries)
			}
		})
	}
}

func TestRefusedRolloutIsTriedWithTheStoppedChange(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "rollback")
	g.src.write(put("/p/crt", "1"), put("/p/key", "1"))
	g.restart()
	g.await("crt=1 key=1")
	g.src.write(put("/p/crt", "2"))
	g.awaitStopped(1)
	g.stop()
	g.src.begin(put("/p/key", "2"))
	g.restart()
	g.awaitInTurn("crt=2 key=2")
}
