package gates

import (
	"slices"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// A change waits for the restart lock at the gate of its waves, so it keeps its old files, and other hosts see it queued:
//
//  1. The waves let it through. The gate keeps it, and says that only the lock is missing.
//  2. The mirror takes the lock, and says so in its state.
//  3. The gate asks the waves again, since the host before may have refused the change. If it has to wait now, the lock goes back.

// firstAfter is how long a repair is looked at before a failing holder takes it. Further writes may belong to it.
const firstAfter = time.Second

// lockState is what a gate knows of the lock of its mirror.
type lockState struct {
	prefix  string
	anyLock bool // the mirror is the follower of the services file, whose changes may need any lock
	lacks   bool
}

// lockStateOf leaves out whether the mirror lacks its lock, which only a state.Full says.
func lockStateOf(s *state.Mirror) lockState {
	return lockState{prefix: s.Status.GetRestartLock(), anyLock: s.Status.GetName() == api.FollowerName}
}

// setLock is for the first gate of a mirror.
func (g *Gate) setLock(to lockState) {
	for _, one := range []*Gate{g, g.aside} {
		one.mu.Lock()
		one.noted.lock = to
		one.mu.Unlock()
	}
}

func (g *Gate) lockState() lockState {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.noted.lock
}

// verdictWithLock returns the verdict of the waves as it applies to a mirror with a lock.
//
// A host that holds the lock and fails goes first: a canary that comes before it would wait for the lock, and the repair for that
// canary. For a services file, that holds only if it changes a service of that lock.
// And without waves of its own, a mirror leaves the hosts that do not answer to the lock, which never gives one up.
func (g *Gate) verdictWithLock(v wave.Verdict, lock lockState) wave.Verdict {
	hasNoLock := lock.prefix == "" && !lock.anyLock && !g.LockOnly
	if hasNoLock || v.Take {
		return v
	}
	repairs := !v.Held && g.Locks.HoldsAndFails(lock.prefix, lock.anyLock)
	skipsWait := repairs || (g.LockOnly && !v.Obstacle.Refused)
	if left := firstAfter - time.Since(g.asked.since); left > 0 {
		if skipsWait { // the waves might look again only after the hold of another host
			v.Again = min(v.Again, left)
		}
		return v
	}
	if skipsWait {
		return wave.Verdict{Take: true, Step: max(v.Step, 1), Hosts: v.Hosts}
	}
	g.Locks.Watch(lock.prefix, heldLook)
	if isFailedCheck(v.Obstacle) { // another mirror of this host may pass its own at any time, see checkedApart
		v.Again = min(v.Again, time.Second)
	}
	return v
}

// withLock returns a decision that keeps the change, if the mirror lacked its lock when the look began.
func (d decision) withLock(lock lockState) decision {
	if d.Take && lock.lacks {
		d.Turn, d.needsLock, d.until = mirror.Turn{Why: state.WaitsForLock}, true, time.Now().Add(wavesIdle)
	}
	return d
}

// checkedApart returns the hosts whose failed check does not stop this mirror: those of its restart lock. Such a check has done no harm,
// and may have failed only because this host is down and needs the change. A mirror with waves must have a check of its own for that, or
// another mirror of this host with the lock must have passed its check with a write of the change.
func (g *Gate) checkedApart(change []mirror.Planned) map[wave.ID]bool {
	hosts := map[wave.ID]bool{}
	if g.LockOnly || g.Tests&state.TestsCheck != 0 || g.claims.wasChecked(g.lockState().prefix, change) {
		for _, host := range g.lockMates() {
			hosts[g.place(host)] = true
		}
	}
	return hosts
}

// checkedWrites are those of the last change that a mirror with a check and a restart lock has passed.
type checkedWrites struct {
	lock   string
	writes writeSet
}

// noteChecked tells the other gates of the host what the mirror has checked under its lock. That is nothing unless it works, and lacks
// no value. It is called on the first gate.
func (g *Gate) noteChecked(s *state.Mirror, works bool) {
	checked := checkedWrites{lock: s.Status.GetRestartLock(), writes: writeSet{}}
	if works && s.Status.GetPending() == 0 && checked.lock != "" && g.Tests&state.TestsCheck != 0 {
		for _, p := range g.memory.get(g.dir).Tried.list() {
			checked.writes[p.Version.Write.String()] = true
		}
	}
	g.claims.setChecked(g.dir, checked)
}

// lockMates returns the other hosts of the mirror's restart lock; none if it has no lock. The follower of the services file has all locks.
func (g *Gate) lockMates() []record.PublicKey {
	lock := g.lockState()
	if lock.anyLock {
		return g.Locks.OthersOfAny()
	}
	return g.Locks.Others(lock.prefix)
}

// isCheckOf reports whether a blocker is the failed check of one of some hosts.
func isCheckOf(hosts map[wave.ID]bool, o wave.Blocker) bool {
	return isFailedCheck(o) && hosts[o.Host]
}

func isFailedCheck(o wave.Blocker) bool { return o.Refused && o.Grounds == progress.FailureCheck }

// withOwnCheck returns the answer about some writes, given that a mirror with a lock may have gone past the failed check that stops another
// mirror of this host. The host is trying these writes then. If it only named that check, the next host would not wait for its hold.
func withOwnCheck(a wave.Answer, writes []mirror.Planned, mirrors []gatedState) wave.Answer {
	asked := writesOf(writes)
	wentPast := func(m gatedState) bool {
		isAsked := func(p progress.PathVersion) bool { return asked[p.Version.Write.String()] }
		checks := m.Status.GetRestartLock() != "" && m.gate.Tests&state.TestsCheck != 0
		return checks && m.Runs() && len(m.gate.queued) == 0 && slices.ContainsFunc(m.gate.Tried.list(), isAsked)
	}
	isStopped := func(m gatedState) bool { return m.Status.GetRestartLock() != "" && isFailedCheck(m.gate.last.blocker) }
	switch {
	case a.Kind == wave.Refused && a.Grounds == progress.FailureCheck: // it stays a refusal for the hosts outside the lock
		now := time.Now()
		for _, m := range mirrors {
			if wentPast(m) && m.isBeforeEndOfHold(asked, now) {
				a.For = min(max(now.Sub(m.gate.Took), time.Millisecond), time.Minute) // as with triesFor, the asker must not give up
			}
		}
	case a.Kind == wave.Waits && isFailedCheck(a.Obstacle) && slices.ContainsFunc(mirrors, wentPast) && slices.ContainsFunc(mirrors, isStopped):
		return wave.Answer{Kind: wave.Tries, Partial: a.Partial}
	}
	return a
}

// isBeforeEndOfHold reports whether a mirror has a file of some writes in place, and its commands are at work on it or have passed it
// less than a hold ago. It looks only at the files that the mirror was asked about.
func (s *gatedState) isBeforeEndOfHold(writes writeSet, now time.Time) bool {
	return slices.ContainsFunc(s.files, func(f state.File) bool {
		switch {
		case f.Missing, !writes[f.Version.Write.String()]: // a template also names the versions of a text that it has refused
			return false
		case f.Verdict.Result.Ended():
			return f.Verdict.InTurn && !finding{outcome: healthy, verdict: f.Verdict}.isFinished(s.gate, now)
		}
		return f.Verdict.Result == progress.ResultOpen && s.triesFor(now) > 0
	})
}

// withoutCheckRefusal returns the answer of a host, given the hosts of checkedApart. If its own check has failed, or it stays behind
// such a check, it takes no part for now, unless another of its mirrors is still trying the write.
func withoutCheckRefusal(host wave.ID, a wave.Answer, apart map[wave.ID]bool) wave.Answer {
	own := wave.Blocker{Host: host, Refused: a.Kind == wave.Refused, Grounds: a.Grounds}
	switch {
	case isCheckOf(apart, own) && a.For > 0:
		return wave.Answer{Kind: wave.Tries, Partial: a.Partial, For: a.For, Definition: a.Definition}
	case isCheckOf(apart, own), isCheckOf(apart, a.Obstacle):
		return wave.Answer{Kind: wave.NotParticipating, Queued: true}
	}
	return a
}
