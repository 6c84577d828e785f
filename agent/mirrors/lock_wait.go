package mirrors

import (
	"cmp"
	"slices"

	"syncagent/agent/config"
	"syncagent/agent/hostlock"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
	"syncagent/internal/text/shell"
	"syncagent/sync/mirror"
)

// This file has the side of a mirror whose change waits for a restart lock. lock.go in package gates has the steps, and the other side.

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
	paths := state.PlannedPaths(slices.Concat(change, aside))
	l.due = l.due && len(paths) > 0
	return !l.one.lock.AtGate(paths, l.due)
}

// decision turns a ruling on the changes at both gates into the decision for the mirror. It keeps a change back whose lock has gone since
// its gate has looked.
func (l *lockGate) decision(r state.Ruling, change, aside []mirror.Planned) mirror.Decision {
	changeIsDue, asideIsDue := r.Change.IsDue(change), r.Aside.IsDue(aside)
	l.due = changeIsDue || asideIsDue || len(r.Change.Released)+len(r.Aside.Released) > 0
	if l.lacks(change, aside) {
		r.Change, r.Aside = r.Change.WithoutLock(change), r.Aside.WithoutLock(aside)
	}
	l.one.onlyLock.Store(r.Change.IsDue(change) || (l.one.lockOnly && !r.Change.Held))
	return mirror.Decision{
		Change: mirror.Ruling{About: change, Turn: r.Change.Turn, Released: r.Change.Released},
		Aside:  mirror.Ruling{About: aside, Turn: r.Aside.Turn, Released: r.Aside.Released},
		Lifted: r.Lifted,
		Retry:  r.Retry,
	}
}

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
	s.Notes = slices.DeleteFunc(slices.Clone(s.Notes), func(note string) bool { return note == mirror.WaitsForTurn+state.WaitsForLock.String() })
	if !why.IsZero() {
		s.Notes = append(s.Notes, why.String())
	}
	if s.Waits.Kind == holdup.WaitLock {
		s.Waits = why
	}
	output, _ := one.CheckWait()
	s.LastOutput = cmp.Or(output, s.LastOutput)
}
