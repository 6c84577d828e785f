package mirror

import (
	"bytes"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/sync/trigger"
)

// renew moves the expiry of a value, as an agent reports a renewal. Others are written with it, before it.
func (s *fakeSource) renew(path string, until time.Time, others ...op) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writeLocked(others...)
	if len(others) > 0 {
		s.log[len(s.log)-1].More = true
	}
	f := s.files[path]
	f.Expires = until
	s.files[path], s.past[f.Version] = f, f
	s.log = append(s.log, Change{File: f.File})
}

// Lifetimes implements Renewer.
func (s *fakeSource) Lifetimes(_ context.Context, versions map[string]record.Version) (map[string]Lifetime, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lifetimes := map[string]Lifetime{}
	for path, v := range versions {
		had := s.past[v]
		now, shown := s.files[path]
		l := Lifetime{Expires: had.Expires}
		bothExpire := !had.Expires.IsZero() && !now.Expires.IsZero()
		switch {
		case !shown:
			l.Deleted = s.deletes[path]
		case bothExpire && now.Mode == had.Mode && bytes.Equal(now.value, had.value):
			l.RenewedAs = now.Version
		}
		lifetimes[path] = l
	}
	return lifetimes, s.down
}

func backend(name, address string) op {
	return put("/p/"+name, address).until(time.Now().Add(time.Hour))
}

func TestRenewalStartsNoPassAndWritesNothing(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "rollback")
	g.src.write(backend("one", "1"))
	g.restart()
	g.awaitInTurn("one=1")
	before, _ := os.ReadFile(g.m.journalPath)
	for range 10 {
		g.src.renew("/p/one", time.Now().Add(2*time.Hour))
	}
	g.src.renew("/p/one", time.Now().Add(2*time.Hour), put("/p/site", "new")) // the write ends with the renewal
	g.awaitInTurn("one=1 site=new")
	after, _ := os.ReadFile(g.m.journalPath)
	if added := bytes.TrimPrefix(after, before); len(g.runs()) != 2 || bytes.Contains(added, []byte(`"one"`)) {
		t.Errorf("the command saw %q, and the journal got %s", g.runs(), added)
	}
}

func TestStoppedValueLeavesTheFileUntilItsLastRenewalExpires(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		first := time.Now().Add(time.Second)
		g.src.write(put("/p/one", "1").until(first), put("/p/site", "good"))
		g.restart()
		g.awaitInTurn("one=1 site=good")
		g.src.renew("/p/one", time.Now().Add(time.Hour))
		g.src.write(backend("one", "bad"))
		g.awaitStopped(1)
		eventually(t, "the first TTL is over", func() bool { return time.Now().After(first) })
		g.restart()
		g.awaitStopped(1)
		g.await("one=1 site=good")
	})
}

func TestReturnToTheBytesOfTheFileIsARenewal(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		g.src.write(backend("one", "1"))
		g.restart()
		g.awaitInTurn("one=1")
		g.src.write(backend("one", "bad"))
		g.awaitStopped(1)
		v := g.src.write(backend("one", "1"))
		eventually(t, "the file has the version without a turn", func() bool {
			p, _ := g.m.Progress("/p/one")
			return p.Version == v && g.m.Status().State == StateOK
		})
	})
}

// stopWithBackends has the mirror stop a bad site, by its own commands or because of another host.
func (g *guardedBench) stopWithBackends() {
	g.stopBadSite(backend("one", "1"))
	decideWaiting(g.m, Turn{Held: true, Why: holdup.Reason{Kind: holdup.WaitStopped, Host: "h1", Cause: "no"}, Culprit: "/p/site"})
	eventually(g.t, "the stop is reported", func() bool { s := g.m.Status().State; return s == StateHeld || s == StateIncomplete })
}

// awaitAside is await for values that are set aside. Another host has refused what is bad, and runs the rest.
func (g *guardedBench) awaitAside(state string, done func() bool) {
	g.t.Helper()
	eventually(g.t, "the files are "+state, func() bool {
		waiting, turn := g.m.Snapshot().Aside(), Turn{Take: true}
		if slices.ContainsFunc(waiting, func(p Planned) bool { return p.Path == "/p/wrong" }) {
			turn = Turn{Held: true, Why: holdup.Reason{Kind: holdup.WaitStopped, Host: "h1", Cause: "no"}, Culprit: "/p/wrong"}
		}
		g.m.Decide(Decision{Aside: Ruling{About: waiting, Turn: turn}})
		return stateOf(g.dir) == state && (done == nil || done())
	})
}

func (g *guardedBench) timesLoaded(word string) (n int) {
	for _, state := range g.runs() {
		n += strings.Count(state, word)
	}
	return n
}

func TestG14_BackendsPassAStoppedChange(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		g.stopWithBackends()
		g.src.write(backend("two", "2"))
		g.awaitAside("one=1 site=good two=2", nil)
		g.src.write(backend("wrong", "bad"))
		g.awaitAside("one=1 site=good two=2", func() bool { p, _ := g.m.Progress("/p/wrong"); return !p.Fault.IsZero() })
		g.restart()
		g.src.write(del("/p/one"))
		g.src.write(backend("two", "22"))
		g.awaitAside("site=good two=22", nil)
		if site, wrong := g.timesLoaded("site=bad"), g.timesLoaded("wrong=bad"); site > 1 || wrong > 1 {
			t.Errorf("the command saw %q", g.runs())
		}
		g.src.write(put("/p/site", "better"), del("/p/wrong"))
		g.awaitInTurn("site=better two=22")
	})
}

func TestG14_OtherWritesWaitBehindAStoppedChange(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		g.stopWithBackends()
		g.src.write(put("/p/logo", "new"), backend("pair", "1")) // one write is never split
		g.src.write(backend("two", "2"))
		g.awaitAside("one=1 site=good two=2", nil)
		g.awaitStopped(3)
		g.src.write(put("/p/site", "better"))
		g.awaitInTurn("logo=new one=1 pair=1 site=better two=2")
	})
}

func TestG14_DeleteWaitsWithTheRestOfItsWrite(t *testing.T) {
	t.Parallel()
	for name, write := range map[string][]op{
		"a backend goes with a value":     {del("/p/one"), put("/p/logo", "new")},
		"a backend comes, a value goes":   {backend("pair", "1"), del("/p/logo")},
		"a backend goes, a bad one comes": {del("/p/one"), backend("wrong", "bad")},
	} {
		t.Run(name, func(t *testing.T) {
			eachGuard(t, func(t *testing.T, g *guardedBench) {
				g.src.write(put("/p/logo", "old"))
				g.stopWithBackends()
				g.stop() // so that all writes come together, and no watch tells which one has deleted a path
				g.src.write(backend("early", "0"))
				g.src.write(write...)
				g.src.write(backend("two", "2"))
				g.restart()
				g.awaitAside("early=0 logo=old one=1 site=good two=2", nil)
				g.src.write(backend("z", "3"))
				g.awaitAside("early=0 logo=old one=1 site=good two=2 z=3", nil)
			})
		})
	}
}

func TestG14_StoppedBackendStaysStoppedWhenAnotherOneIsGone(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "rollback")
	g.src.write(backend("one", "1"))
	g.restart()
	g.awaitInTurn("one=1")
	g.src.write(backend("first", "bad"))
	g.awaitStopped(1)
	g.src.write(backend("second", "bad"))
	eventually(t, "the second is refused", func() bool { p, _ := g.m.Progress("/p/second"); return !p.Fault.IsZero() })
	g.src.write(del("/p/first"))
	g.src.write(backend("two", "2"))
	g.await("one=1 two=2")
	if first, second := g.timesLoaded("first=bad"), g.timesLoaded("second=bad"); first != 1 || second != 1 {
		t.Errorf("the command saw %q", g.runs())
	}
}

func TestBackendThatComesMeanwhileLeavesTheProbeItsVerdict(t *testing.T) {
	t.Parallel()
	g := newGuardedBench(t, "rollback")
	g.opt.Probe, g.opt.Hold = []string{"probe"}, 200*time.Millisecond
	g.opt.Timeout = g.opt.Hold
	g.src.write(put("/p/site", "good"))
	g.m = g.mirror()
	register := sync.OnceFunc(func() { g.src.write(backend("one", "1")) })
	g.m.run = func(ctx context.Context, c trigger.Command, in []byte, env []string) trigger.Result {
		if c.Args[0] == "probe" && strings.Contains(stateOf(g.dir), "broken") {
			register()
			return trigger.Result{Exit: 1, Err: errors.New("exit status 1")}
		}
		if c.Args[0] == "probe" {
			return trigger.Result{}
		}
		return g.command(ctx, c, in, env)
	}
	g.start(g.m)
	g.awaitInTurn("site=good")
	g.src.write(put("/p/site", "broken"))
	g.await("one=1 site=good")
	if g.timesLoaded("broken") != 1 {
		t.Errorf("the command saw %q", g.runs())
	}
}
