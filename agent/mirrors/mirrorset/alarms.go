package mirrorset

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/api/reasons"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
)

// stateAlarms are the states that raise an alarm, with its code.
var stateAlarms = map[mirror.State]string{
	mirror.StateHalted: alarmcode.MirrorHalted, mirror.StateHeld: alarmcode.MirrorHeld, mirror.StateIncomplete: alarmcode.MirrorIncomplete,
	mirror.StateFailing: alarmcode.MirrorFailing, state.Paused: alarmcode.MirrorPaused,
}

// restartTime is how long a service may be away before that is an alarm.
const restartTime = stall.Limit

// mirrorAlarms are alarms by their codes and the names of their mirrors.
type mirrorAlarms map[string]map[string]alarm.Alarm

// add does nothing for an alarm without a message.
func (all mirrorAlarms) add(code, name string, a alarm.Alarm) {
	if a.Message == "" {
		return
	}
	if all[code] == nil {
		all[code] = map[string]alarm.Alarm{}
	}
	all[code][name] = a
}

// addState adds what the state of a mirror means. While it writes changes the outcome is not known, so what was true before stays.
func (all mirrorAlarms) addState(m *state.Mirror, before mirrorAlarms) {
	name, why, because := m.Status.GetName(), m.Status.GetLastError(), m.Status.GetCause()
	if because == alarmcode.CauseStalled {
		all.add(alarmcode.MirrorStalled, name, alarm.Alarm{Message: why})
		return
	}
	if because == alarmcode.CauseTurn { // while backends come and go, the mirror may never be ok
		return
	}
	why = strings.TrimPrefix(why, "mirror "+name+": ") // an alarm is shown after the name
	for bad, code := range stateAlarms {
		switch m.Word() {
		case bad:
			all.add(code, name, alarm.Alarm{Message: cmp.Or(why, string(bad)), Cause: because, Reason: reasons.Of(m.Status.GetReason())})
		case mirror.StateSyncing:
			all.add(code, name, before[code][name])
		}
	}
}

// alarmsOf returns what is wrong with mirrors. Before is its last result.
func alarmsOf(mirrors []state.Mirror, before mirrorAlarms, now time.Time) mirrorAlarms {
	found := mirrorAlarms{}
	for _, m := range mirrors {
		name := m.Status.GetName()
		if !m.Gone.IsZero() && now.Sub(m.Gone) > restartTime {
			found.add(alarmcode.MirrorGone, name, alarm.Alarm{Message: m.Status.GetLastError(), Reason: reasons.Of(m.Status.GetReason())})
		}
		for code, fault := range m.Faults {
			a := alarm.Alarm{Message: fault}
			if code == alarmcode.MirrorIncomplete {
				a.Cause = alarmcode.CauseEmptyList
			}
			found.add(code, name, a)
		}
		found.addState(&m, before) // its cause comes before an empty list
		held := found[alarmcode.MirrorHeld][name]
		wasStopped := held.Cause == alarmcode.CauseStopped || held.Cause == alarmcode.CauseServices
		if waits := reasons.Of(m.Status.GetWaitReason()); wasStopped && !waits.IsZero() { // do not blame a value that is gone
			held.Message, held.Reason = "held back: "+mirror.WaitsForTurn+waits.String(), waits
			found.add(alarmcode.MirrorHeld, name, held)
		}
	}
	return found
}

// statesForAlarms is states without the services that are idle and well, so that these cost nothing.
func (s *Set) statesForAlarms() (all []state.Mirror) {
	for _, one := range append(s.current().listed(), s.services.listedUnlessWell()...) {
		all = append(all, one.State())
	}
	return all
}

// updateAlarms raises and clears the alarms of all mirrors.
func (s *Set) updateAlarms() {
	s.services.endSilent(time.Now())
	s.services.forgetVanished()
	now := alarmsOf(s.statesForAlarms(), s.raised, time.Now())
	for _, code := range slices.Concat(state.FaultCodes, []string{alarmcode.MirrorGone, alarmcode.MirrorStalled}) {
		s.o.Alarms.ReplaceWith(code, s.keeper.addDeadlines(code, now[code]))
	}
	for _, code := range stateAlarms {
		s.o.Alarms.ReplaceWith(code, s.keeper.addDeadlines(code, now[code]))
	}
	s.raised = now
}
