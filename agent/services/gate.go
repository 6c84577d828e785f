//go:build linux && !client

package services

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/holdup"
)

const (
	answerKept = 3 * time.Second  // how long a wish and its answer count without another call
	grantKept  = 10 * time.Second // from the last call until locks go back that no trial has come for
)

// gate lets a services file wait for its restart locks in the follower's mirror, and not in Make. There it uses up no timeout, the waves
// see it queued, and a newer file replaces it. It implements restartlock.User.
//
// The gate only looks ahead, so it verifies nothing and does not lock the state. Make takes the locks that the trial really needs.
type gate struct {
	ctx context.Context // of the follower
	env *Env

	mu       sync.Mutex
	wish     wish
	wished   time.Time  // when the mirror last had that wish
	asking   bool       // a question to the agent is under way
	answered time.Time  // when the agent last answered a request for the locks of wish; zero: not yet
	waits    *waitError // why that answer did not grant the locks; nil: it did, or there is no answer yet
}

// wish is a file with the locks that its trial needs.
type wish struct {
	serial uint64
	locks  []string
}

func (w wish) equal(other wish) bool {
	return w.serial == other.serial && slices.Equal(w.locks, other.locks)
}

// wishFor returns what a file needs for some groups. One that is unreadable or in force needs nothing, since it leads to no trial.
func (m *memory) wishFor(s *Signed, groups []string) wish {
	file, err := s.File()
	enters := func(group string) bool { return !slices.Contains(m.InForceFor, group) && len(file.Of(group)) > 0 }
	if s == nil || err != nil || (s.Same(remembered(m.InForce)) && !slices.ContainsFunc(groups, enters)) {
		return wish{}
	}
	want, _ := file.For(m.Name, groups) // none after an error
	return wish{s.Serial, locksBetween(m.Services, want)}
}

// AtGate implements restartlock.User for the file in the store.
func (g *gate) AtGate(paths []string, due bool) bool {
	if len(paths) == 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(g.ctx, shortTimeout)
	defer cancel()
	e, err := g.env.Agent.Get(ctx, paths[0]) // all copies are one write
	if err != nil {
		return true // MayRun looks again
	}
	s, _ := ParseSigned(e.Value)          // the check refuses it
	m, _ := readState[memory](memoryFile) // likewise
	w := m.wishFor(s, m.Groups)
	if !due {
		g.announce(ctx, w)
	}
	return g.has(w, due)
}

// announce tells the agent which locks a file needs that waits for its turn. If this host holds one of them and fails, the file may be the
// repair, and the canary could not try it. So the waves let this host go first.
func (g *gate) announce(ctx context.Context, w wish) {
	for _, lock := range w.locks {
		_, _ = askForTrial(ctx, g.env, lock, apiv1.LockRequest_NEED_UNSPECIFIED) // the next look repeats it
	}
}

// MayRun implements restartlock.User for the file that the mirror has put in place.
func (g *gate) MayRun() bool {
	m, _ := readState[memory](memoryFile) // Make reports that error
	var newest *Signed
	var groups []string
	for _, group := range m.Groups {
		s, err := readCopy(filepath.Join(publishedDir(), group))
		switch {
		case err != nil:
		case newest == nil || s.Serial > newest.Serial:
			newest, groups = s, []string{group}
		case s.Same(newest):
			groups = append(groups, group)
		}
	}
	return g.has(m.wishFor(newest, groups), true)
}

// has reports whether the follower has the locks of a wish. With take, it asks the agent in the background.
func (g *gate) has(w wish, take bool) bool {
	if len(w.locks) == 0 {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if take {
		if !w.equal(g.wish) {
			g.wish, g.answered, g.waits = w, time.Time{}, nil
		}
		g.wished = time.Now()
		if !g.asking {
			g.asking = true
			go g.ask(w, g.waits)
		}
	}
	return w.equal(g.wish) && g.isGranted()
}

// isGranted needs mu.
func (g *gate) isGranted() bool { return g.waits == nil && time.Since(g.answered) < answerKept }

func (g *gate) ask(w wish, last *waitError) {
	giveBack := func() error { return releaseUnless(g.ctx, g.env, func() bool { return false }) }
	waits := takeLocks(g.ctx, g.env, w.locks, last, giveBack)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.asking = false
	if w.equal(g.wish) {
		g.answered, g.waits = time.Now(), waits
	}
}

// awaited returns what the mirror waits for, or else a trial that no file has caused; nil: nothing.
func (g *gate) awaited() *waitError {
	g.mu.Lock()
	waits, current := g.waits, time.Since(g.wished) < answerKept
	g.mu.Unlock()
	if current {
		return waits
	}
	return lastWait()
}

// Wait implements restartlock.User.
func (g *gate) Wait() holdup.Reason {
	if waits := g.awaited(); waits != nil {
		return waits.reason()
	}
	return holdup.Reason{}
}

// Skip implements restartlock.User. It holds for one trial, with its undoing.
func (g *gate) Skip() {
	waits := g.awaited()
	if waits == nil {
		return
	}
	go func() {
		for _, lock := range waits.Locks {
			_, _ = askForTrial(g.ctx, g.env, lock, apiv1.LockRequest_NEED_SKIP) // after an error, the status still shows the wait
		}
	}()
}

// inUse reports whether a file may be on its way from the gate to its trial.
func (g *gate) inUse() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Since(g.wished) < grantKept
}
