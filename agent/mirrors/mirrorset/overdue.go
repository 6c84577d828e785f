package mirrorset

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/api/reasons"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/sys/statefile"
	"syncagent/sync/mirror"
)

// Waiting is no fault, so nothing else reports a wait that does not end. The agent therefore keeps the age of the oldest wait of each
// mirror, and raises one alarm when that exceeds what the settings explain. Later writes do not change which wait is the oldest, and
// its age is in a file.

const (
	// overdueAfter is how much longer than its settings explain anything may wait.
	overdueAfter = 10 * time.Minute
	// overdueInterval is the time between two looks.
	overdueInterval = 2 * time.Second
	// overdueSettle is how long the agent watches a wait before it reports it: after a start, it may be about to end.
	overdueSettle = 5 * time.Second
)

// waitKind says what a mirror waits for. The texts are in a file.
type waitKind string

// The kinds of waits, from the one that says most.
const (
	waitTurn     waitKind = "turn"     // a value waits for other hosts
	waitCommands waitKind = "commands" // a change is in place, and has no verdict
	waitFiles    waitKind = "files"    // the mirror starts or syncs, and changes no file
)

var waitKinds = []waitKind{waitTurn, waitCommands, waitFiles}

// wait is the oldest wait of one kind in a mirror. Its times are agent time.
type wait struct {
	// Name tells it from later waits: the path and the version that it is to leave, the number of a change, or Changed.
	Name    string    `json:"name"`
	Since   time.Time `json:"since"`            // when this host first saw it
	Written time.Time `json:"written,omitzero"` // of the value that waited then; zero: not known
	// Changed is when a file had last changed then, in Unix milliseconds by the mirror's clock. Only waitFiles has it.
	Changed int64 `json:"changed,omitempty"`
}

// waitKey names a wait.
type waitKey struct {
	mirror string
	kind   waitKind
}

// waits finds the mirrors that have waited too long. One goroutine uses it.
type waits struct {
	file statefile.File[waitsFile]
	log  *slog.Logger

	// began is when this host began to keep the file. Nothing says how long a rollout had been without a driver for it before then: an
	// earlier release kept no ages, and a new host was not there.
	began   time.Time
	oldest  map[waitKey]wait
	watched map[waitKey]time.Time // since when this process has seen it without a break

	savedNone bool // the file has began, and no waits
}

// waitsFile is the content of the file.
type waitsFile struct {
	Began   time.Time                    `json:"began"`
	Mirrors map[string]map[waitKind]wait `json:"mirrors,omitempty"`
}

// openWaits reads the file. What cannot be read counts anew.
func openWaits(file string, log *slog.Logger) *waits {
	w := &waits{file: statefile.At[waitsFile](file), log: log, oldest: map[waitKey]wait{}}
	saved, err := w.file.Load()
	if err != nil {
		log.Warn("it is not known any more how long mirrors have waited", "file", file, "error", err)
	}
	for name, kinds := range saved.Mirrors {
		for kind, its := range kinds {
			w.oldest[waitKey{name, kind}] = its
		}
	}
	w.began = saved.Began
	return w
}

// overdue takes the states of all mirrors, with their waiting values, and returns the alarm for each that has waited too long.
func (w *waits) overdue(mirrors []state.Full, now time.Time) (alarms map[string]alarm.Alarm) {
	alarms = map[string]alarm.Alarm{}
	oldest, watched := map[waitKey]wait{}, map[waitKey]time.Time{}
	for i := range mirrors {
		m := &mirrors[i]
		for _, kind := range waitKinds {
			key := waitKey{cmp.Or(m.Key, m.Status.GetDir()), kind}
			before, known := w.oldest[key]
			its, waits := oldestWait(m, kind, before, now)
			if !waits {
				if known && m.Word() != mirror.StateOK { // it starts, or makes an attempt, and may wait for the same again
					oldest[key] = before
				}
				continue
			}
			oldest[key], watched[key] = its, now
			if since, seen := w.watched[key]; seen && its.Name == before.Name {
				watched[key] = since
			}
			if now.Sub(watched[key]) >= overdueSettle && its.exceeds(explained(m, kind), now) {
				name := m.Status.GetName()
				alarms[name] = cmp.Or(alarms[name], describeWait(m, kind, its))
			}
		}
	}
	w.oldest, w.watched = oldest, watched
	return alarms
}

// exceeds reports whether a wait is overdue. A value that was written long before this host saw it waiting counts from then, but gets
// the time that the settings explain.
func (w wait) exceeds(explained time.Duration, now time.Time) bool {
	return now.Sub(w.Since) > explained && now.Sub(w.began()) > explained+overdueAfter
}

func (w wait) began() time.Time {
	if !w.Written.IsZero() && w.Written.Before(w.Since) {
		return w.Written
	}
	return w.Since
}

// oldestWait returns the oldest wait of a kind, which is before if that lasts; false if the mirror has none.
func oldestWait(s *state.Full, kind waitKind, before wait, now time.Time) (wait, bool) {
	next := wait{Since: now}
	switch kind {
	case waitTurn:
		if len(s.Waiting) == 0 {
			return next, false
		}
		if slices.ContainsFunc(s.Waiting, func(p mirror.Planned) bool { return nameOfWait(p) == before.Name }) {
			return before, true
		}
		first := slices.MinFunc(s.Waiting, func(a, b mirror.Planned) int {
			return state.WrittenAt(a.Version, now).Compare(state.WrittenAt(b.Version, now))
		})
		next.Name, next.Written = nameOfWait(first), state.WrittenAt(first.Version, now)
	case waitCommands:
		i := slices.IndexFunc(s.Unsettled, func(v progress.Verdict) bool { return v.Result == progress.ResultOpen })
		if i < 0 {
			return next, false
		}
		next.Name = fmt.Sprint(s.Unsettled[i].Change)
	case waitFiles:
		syncs := s.Word() == mirror.StateSyncing && state.TakesRollouts(s.Status.GetMode()) // one that publishes waits for its writers
		if !syncs && s.Word() != mirror.StateStarting {
			return next, false
		}
		if before.Name != "" && s.Changed.UnixMilli() <= before.Changed {
			return before, true
		}
		next.Changed = max(s.Changed.UnixMilli(), 0)
		next.Name = fmt.Sprint(next.Changed)
	}
	if next.Name == before.Name {
		return before, true
	}
	return next, true
}

func nameOfWait(p mirror.Planned) string { return p.Path + " " + kv.VersionText(p.Had) }

// explained returns how long a wait may take by the settings of the mirror.
func explained(s *state.Full, kind waitKind) time.Duration {
	if kind == waitCommands || !s.Gated {
		return s.CommandsTake
	}
	return time.Duration(s.Status.GetWavesMs())*time.Millisecond + time.Duration(s.Rounds)*s.CommandsTake
}

// describeWait returns the alarm. It names no path, since hosts that may read less get it, too.
func describeWait(s *state.Full, kind waitKind, w wait) alarm.Alarm {
	since := w.began().UTC().Format(time.RFC3339)
	switch {
	case s.Status.GetLockWait() != "":
		why := reasons.Of(s.Status.GetLockReason())
		return alarm.Alarm{Message: "a change of " + since + " has not been loaded: " + why.String(), Reason: why}
	case kind == waitTurn:
		why := reasons.Of(s.Status.GetWaitReason())
		return alarm.Alarm{Message: "a change of " + since + " still waits for its turn: " + cmp.Or(why.String(), "no reason is known"), Reason: why}
	case kind == waitCommands:
		return alarm.Alarm{Message: "its commands have not finished with the change of " + since}
	case s.Word() == mirror.StateStarting:
		return alarm.Alarm{Message: "it has been starting since " + since}
	}
	return alarm.Alarm{Message: "it has been syncing since " + since + ", and has changed no file"}
}

// save writes the waits that have lasted for two looks, if these have changed. Shorter ones are not worth a write.
func (w *waits) save(now time.Time) {
	if w.began.IsZero() || w.began.After(now) { // the clock may have been set back
		w.began = now
		w.savedNone = false
	}
	if w.savedNone && len(w.oldest) == 0 {
		return
	}
	byMirror := map[string]map[waitKind]wait{}
	for key, its := range w.oldest {
		if its.Since.Equal(now) {
			continue
		}
		if byMirror[key.mirror] == nil {
			byMirror[key.mirror] = map[waitKind]wait{}
		}
		byMirror[key.mirror][key.kind] = its
	}
	w.file.SaveOrLog(waitsFile{w.began, byMirror}, w.log.Warn, "cannot record how long mirrors have waited: after a restart the time counts anew")
	w.savedNone = len(byMirror) == 0 && !w.file.Unsaved()
}

// updateOverdue raises and clears the alarm about waits that take too long. The keeper gets the same states.
func (s *Set) updateOverdue() {
	var states []state.Full
	for _, one := range append(s.current().listed(), s.services.listedUnlessSettled(s.keeper)...) {
		if one.Outline().Stalled {
			states = append(states, state.Full{Mirror: one.State()}) // without its changes, it seems to wait for nothing
		} else {
			states = append(states, one.FullState())
		}
	}
	now := s.o.Store.AgentTime()
	s.keeper.look(states, now)
	alarms := s.waits.overdue(states, now)
	s.waits.save(now)
	for _, a := range s.o.Alarms.List() {
		if explainsWait(a.Code) {
			delete(alarms, a.Subject)
		}
	}
	select {
	case <-s.o.CatchUp.done:
		// The store has alarms of its own for a value that cannot be read.
		rollouts, _ := s.rollouts.abandoned(s.o.Store.Store, s.o.Store.Self(), s.waits.began, s.Shown)
		for prefix, message := range rollouts {
			alarms[prefix] = cmp.Or(alarms[prefix], alarm.Alarm{Message: message})
		}
	default: // a rollout may have ended while this host was off
	}
	s.o.Alarms.ReplaceWith(alarmcode.MirrorOverdue, s.keeper.addDeadlines(alarmcode.MirrorOverdue, alarms))
}

// listedUnlessSettled returns the services by directory, without those that wait for nothing and of which the keeper keeps nothing.
func (s *services) listedUnlessSettled(k *keeper) (some []listed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var open []*service
	for _, one := range s.list {
		if one.gate != nil || !isSettled(&one.last) || k.has(one.memoryName(), &one.last) {
			open = append(open, one)
		}
	}
	slices.SortFunc(open, byDirectory)
	for _, one := range open {
		some = append(some, remote{s, one})
	}
	return some
}

// isSettled reports whether a mirror has no kind of wait, and needs no old versions.
func isSettled(m *state.Full) bool {
	return m.Word() == mirror.StateOK && len(m.Waiting) == 0 && len(m.Unsettled) == 0 && !mayStayBehind(m)
}

// explainsWait reports whether an alarm of a mirror says why it waits, so that a second one would add nothing.
func explainsWait(code string) bool {
	ofState := slices.Contains(slices.Collect(maps.Values(stateAlarms)), code)
	return ofState || slices.Contains([]string{alarmcode.MirrorGone, alarmcode.MirrorStalled, alarmcode.TriggerFailed, alarmcode.TriggerFiles}, code)
}
