package mirrors

import (
	"cmp"
	"slices"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/hostlock"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
	"syncagent/internal/text/shell"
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

// lockGate is the side of the mirror. One goroutine uses it.
type lockGate struct {
	one *Mirror
	due bool // by the last decisions
}

// lacks reports whether the changes that wait at the two gates lack a lock.
func (l *lockGate) lacks(change, aside []mirror.Planned) bool {
	if l.one.lock == nil {
		return false
	}
	paths := plannedPaths(slices.Concat(change, aside))
	l.due = l.due && len(paths) > 0
	return !l.one.lock.AtGate(paths, l.due)
}

// gated is what waits at one gate of a mirror, with the decision about it.
type gated struct {
	change    []mirror.Planned
	turn      mirror.Turn
	released  []mirror.Planned
	needsLock bool // see decision
}

func (g gated) isDue() bool { return len(g.change) > 0 && (g.turn.Take || g.needsLock) }

// pass hands the decisions of both gates to the mirror. It keeps a change back whose lock has gone since the gate has looked.
func (l *lockGate) pass(main, aside gated, lifted []mirror.Planned, retry bool) {
	l.due = main.isDue() || aside.isDue() || len(main.released)+len(aside.released) > 0
	if l.lacks(main.change, aside.change) {
		for _, g := range []*gated{&main, &aside} {
			if g.isDue() {
				g.turn = mirror.Turn{Why: waitsForLock}
			}
			g.released = nil
		}
	}
	l.one.onlyLock.Store(main.isDue() || (l.one.lockOnly && !main.turn.Held))
	l.one.Decide(mirror.Decision{
		Change: mirror.Ruling{About: main.change, Turn: main.turn, Released: main.released},
		Aside:  mirror.Ruling{About: aside.change, Turn: aside.turn, Released: aside.released},
		Lifted: lifted,
		Retry:  retry,
	})
}

// waitsForLock is the reason of a turn. Mirror.lockWait has the details, which change without a new decision.
var waitsForLock = holdup.Reason{Kind: holdup.WaitLock}

// lockOf returns what takes the locks of a mirror, and the same as own if that is the lock of its settings. Both may be nil.
// The function reports whether a change of some paths runs a command.
func lockOf(mc *config.MirrorConfig, s Setup, runsCommand func(paths []string) bool) (lock restartlock.User, own *hostlock.User, err error) {
	if mc.RestartLock == "" {
		return s.Lock, nil, nil
	}
	prefix, err := record.CleanPrefix(mc.RestartLock)
	own = hostlock.NewUser(prefix, runsCommand)
	return own, own, err
}

// runsCommandFor reports whether a change of some paths runs a command. The paths of a template are not those of its file.
func (one *Mirror) runsCommandFor(paths []string) bool {
	commanded := one.Commanded()
	return one.template != nil || slices.ContainsFunc(paths, func(path string) bool { return record.AnyCovers(commanded, path) })
}

// waitsOnlyForLock reports whether a change waits, and lacks nothing but a lock.
func (one *Mirror) waitsOnlyForLock() bool {
	return one.onlyLock.Load() && len(one.Snapshot().Waiting()) > 0 && (one.lockOnly || !one.lockWait().IsZero())
}

// lockWait says why the mirror waits for a lock, or for its check under the lock, and how to skip that; zero: it does not wait.
func (one *Mirror) lockWait() holdup.Reason {
	if one.lock == nil {
		return holdup.Reason{}
	}
	confirm := ", on the waiting host: syncagent mirror confirm " + shell.Quote(cmp.Or(one.service, one.title))
	_, failure := one.CheckWait()
	why := one.lock.Wait()
	switch {
	case failure != nil && !one.ownLock.IsRefused(): // each attempt of the check asks for the lock for a moment
		return holdup.Reason{Kind: holdup.LockCheckFails, Cause: failure.Error(), Remedy: "to run it anyway" + confirm}
	case why.IsZero():
		return why
	case why.Remedy != "":
		why.Remedy += "; "
	}
	why.Remedy += "to skip the lock once" + confirm
	return why
}

// addLockWait puts lockWait into a status, in place of what the last pass has posted. That is out of date once the mirror has the lock.
func (one *Mirror) addLockWait(s *mirror.Status) {
	if one.lock == nil {
		return
	}
	why := one.lockWait()
	s.Notes = slices.DeleteFunc(slices.Clone(s.Notes), func(note string) bool { return note == mirror.WaitsForTurn+waitsForLock.String() })
	if !why.IsZero() {
		s.Notes = append(s.Notes, why.String())
	}
	if s.Waits.Kind == holdup.WaitLock {
		s.Waits = why
	}
	output, _ := one.CheckWait()
	s.LastOutput = cmp.Or(output, s.LastOutput)
}

// lockState is what a gate knows of the lock of its mirror.
type lockState struct {
	prefix  string
	anyLock bool // the mirror is the follower of the services file, whose changes may need any lock
	lacks   bool
}

func (s *state) lockState() lockState {
	return lockState{prefix: s.status.GetRestartLock(), anyLock: s.status.GetName() == api.FollowerName, lacks: s.lacksLock}
}

// setLock is for the first gate of a mirror.
func (g *waveGate) setLock(to lockState) {
	for _, one := range []*waveGate{g, g.aside} {
		one.mu.Lock()
		one.noted.lock = to
		one.mu.Unlock()
	}
}

func (g *waveGate) lockState() lockState {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.noted.lock
}

// verdictWithLock returns the verdict of the waves as it applies to a mirror with a lock.
//
// A host that holds the lock and fails goes first: a canary that comes before it would wait for the lock, and the repair for that
// canary. And without waves of its own, a mirror leaves the hosts that do not answer to the lock, which never gives one up.
func (g *waveGate) verdictWithLock(v wave.Verdict, lock lockState) wave.Verdict {
	hasNoLock := lock.prefix == "" && !lock.anyLock && !g.LockOnly
	if hasNoLock || v.Take {
		return v
	}
	repairs := !v.Held && g.locks.HoldsAndFails(lock.prefix, lock.anyLock)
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
	g.locks.Watch(lock.prefix, heldLook)
	if isFailedCheck(v.Obstacle) { // another mirror of this host may pass its own at any time, see checkedApart
		v.Again = min(v.Again, time.Second)
	}
	return v
}

// withLock returns a decision that keeps the change, if the mirror lacked its lock when the look began.
func (d decision) withLock(lock lockState) decision {
	if d.Take && lock.lacks {
		d.Turn, d.needsLock, d.until = mirror.Turn{Why: waitsForLock}, true, time.Now().Add(wavesIdle)
	}
	return d
}

// checkedApart returns the hosts whose failed check does not stop this mirror: those of its restart lock. Such a check has done no harm,
// and may have failed only because this host is down and needs the change. A mirror with waves must have a check of its own for that, or
// another mirror of this host with the lock must have passed its check with a write of the change.
func (g *waveGate) checkedApart(change []mirror.Planned) map[wave.ID]bool {
	hosts := map[wave.ID]bool{}
	if g.LockOnly || g.Tests&testsCheck != 0 || g.claims.wasChecked(g.lockState().prefix, change) {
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
func (g *waveGate) noteChecked(s *state, works bool) {
	checked := checkedWrites{lock: s.lockState().prefix, writes: writeSet{}}
	if works && s.status.GetPending() == 0 && checked.lock != "" && g.Tests&testsCheck != 0 {
		for _, p := range g.memory.get(g.dir).Tried.list() {
			checked.writes[p.Version.Write.String()] = true
		}
	}
	g.claims.setChecked(g.dir, checked)
}

// lockMates returns the other hosts of the mirror's restart lock; none if it has no lock. The follower of the services file has all locks.
func (g *waveGate) lockMates() []record.PublicKey {
	lock := g.lockState()
	if lock.anyLock {
		return g.locks.OthersOfAny()
	}
	return g.locks.Others(lock.prefix)
}

// isCheckOf reports whether a blocker is the failed check of one of some hosts.
func isCheckOf(hosts map[wave.ID]bool, o wave.Blocker) bool {
	return isFailedCheck(o) && hosts[o.Host]
}

func isFailedCheck(o wave.Blocker) bool { return o.Refused && o.Grounds == progress.FailureCheck }

// withOwnCheck returns the answer about some writes, given that a mirror with a lock may have gone past the failed check that stops another
// mirror of this host. The host is trying these writes then. If it only named that check, the next host would not wait for its hold.
func withOwnCheck(a wave.Answer, writes []mirror.Planned, mirrors []state) wave.Answer {
	asked := writesOf(writes)
	wentPast := func(m state) bool {
		isAsked := func(p progress.PathVersion) bool { return asked[p.Version.Write.String()] }
		checks := m.status.GetRestartLock() != "" && m.gate.Tests&testsCheck != 0
		return checks && m.runs() && len(m.gate.queued) == 0 && slices.ContainsFunc(m.gate.Tried.list(), isAsked)
	}
	isStopped := func(m state) bool { return m.status.GetRestartLock() != "" && isFailedCheck(m.gate.last.blocker) }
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
func (s *state) isBeforeEndOfHold(writes writeSet, now time.Time) bool {
	return slices.ContainsFunc(s.files, func(f fileState) bool {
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

// maxLockText is the limit of each text in Mirror.lockWait between hosts, in bytes. It has room for the commands that the text names.
const maxLockText = 1000

// explain is the function of that name, with what restart locks have to do with the paths. They also hold up the files of a rollout.
func (s *Set) explain(paths []string, mayRead func(path string) bool) *apiv1.ActivityAnswer {
	mirrors := s.states()
	answer := explain(mirrors, paths, mayRead)
	for i := range mirrors {
		m := &mirrors[i]
		if m.status.GetRestartLock()+m.status.GetLockWait() == "" {
			continue
		}
		path, concerned := s.firstBelow(slices.Concat(m.uses, []string{m.status.GetPrefix()}), paths, mayRead)
		lock := m.lockState()
		if concerned && s.waves.locks.HoldsSinceFailure(lock.prefix, lock.anyLock) {
			answer.Activity.FailingHolder = true
		}
		if why := reasons.Of(m.status.GetLockReason()).Narrow(mayRead); concerned && !why.IsZero() {
			answer.Reason, answer.Activity.Doing = reasons.Message(why), apiv1.MirrorActivity_DOING_UNSPECIFIED
			if answer.GetActivity().GetOutput() == "" { // the reason names no value
				answer.Activity.Scope = path
			}
		}
	}
	return answer
}

// firstBelow returns the first readable path below some prefixes that is among some paths, or that their rollout changes.
func (s *Set) firstBelow(prefixes, paths []string, mayRead func(path string) bool) (path string, found bool) {
	var asked []progress.PathVersion
	for _, path := range paths {
		if record.CheckPath(path) == nil && mayRead(path) {
			asked = append(asked, progress.PathVersion{Path: path})
		}
	}
	for _, target := range s.targetsOf(asked) {
		if record.AnyCovers(prefixes, target.Path) && mayRead(target.Path) {
			return target.Path, true
		}
	}
	return "", false
}

// anyWaitsForLock reports whether one of some mirrors waits for a restart lock.
func anyWaitsForLock(mirrors []state) bool {
	return slices.ContainsFunc(mirrors, func(m state) bool { return m.status.GetLockWait() != "" })
}
