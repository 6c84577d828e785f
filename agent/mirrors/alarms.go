package mirrors

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
)

// stateAlarms are the states that raise an alarm, with its code.
var stateAlarms = map[mirror.State]string{
	mirror.StateHalted: alarmcode.MirrorHalted, mirror.StateHeld: alarmcode.MirrorHeld, mirror.StateIncomplete: alarmcode.MirrorIncomplete,
	mirror.StateFailing: alarmcode.MirrorFailing, statePaused: alarmcode.MirrorPaused,
}

// faultCodes are the alarms that state.faults raises.
var faultCodes = []string{
	alarmcode.MirrorUnchecked, alarmcode.MirrorTooOpen, alarmcode.MirrorUnpublished, alarmcode.MirrorCutOff, alarmcode.ExpiryUnset,
	alarmcode.Services, alarmcode.TriggerFiles, alarmcode.TriggerFailed,
}

// restartTime is how long a service may be away before that is an alarm.
const restartTime = stall.Limit

// alarmTexts are the messages of alarms, by code and name of the mirror. Under causesKey it has the causes of their states.
type alarmTexts map[string]map[string]string

const causesKey = ""

func (t alarmTexts) add(code, name, message string) {
	if message == "" {
		return
	}
	if t[code] == nil {
		t[code] = map[string]string{}
	}
	t[code][name] = message
}

// addState adds what the state of a mirror means. While it writes changes the outcome is not known, so what was true before stays.
func (t alarmTexts) addState(name string, state mirror.State, why, because string, before alarmTexts) {
	if because == alarmcode.CauseStalled {
		t.add(alarmcode.MirrorStalled, name, why)
		return
	}
	if because == alarmcode.CauseTurn { // while backends come and go, the mirror may never be ok
		return
	}
	if state == mirror.StateSyncing {
		because = before[causesKey][name]
	}
	t.add(causesKey, name, because)
	why = strings.TrimPrefix(why, "mirror "+name+": ") // an alarm is shown after the name
	for bad, code := range stateAlarms {
		switch state {
		case bad:
			t.add(code, name, cmp.Or(why, string(state)))
		case mirror.StateSyncing:
			t.add(code, name, before[code][name])
		}
	}
}

// alarmsOf returns what is wrong with mirrors. Before is its last result.
func alarmsOf(mirrors []state, before alarmTexts, now time.Time) alarmTexts {
	found := alarmTexts{}
	for _, m := range mirrors {
		name, why := m.status.GetName(), m.status.GetLastError()
		if !m.gone.IsZero() && now.Sub(m.gone) > restartTime {
			found.add(alarmcode.MirrorGone, name, why)
		}
		found.addState(name, m.word(), why, m.status.GetCause(), before)
		for code, fault := range m.faults {
			found.add(code, name, fault)
		}
		held, because := alarmcode.MirrorHeld, found[causesKey][name]
		wasStopped := found[held][name] != "" && (because == alarmcode.CauseStopped || because == alarmcode.CauseServices)
		if waits := m.status.GetWaits(); wasStopped && waits != "" { // do not blame a value that is gone
			found.add(held, name, mirror.HeldBack+mirror.WaitsForTurn+waits)
		}
	}
	return found
}

// updateAlarms raises and clears the alarms of all mirrors.
func (s *Set) updateAlarms() {
	s.services.endSilent(time.Now())
	now := alarmsOf(s.states(), s.raised, time.Now())
	for _, code := range slices.Concat(faultCodes, []string{alarmcode.MirrorGone, alarmcode.MirrorStalled}) {
		s.o.Alarms.Replace(code, s.keeper.addDeadlines(code, now[code]))
	}
	for _, code := range stateAlarms {
		s.o.Alarms.ReplaceFor(now[causesKey], code, s.keeper.addDeadlines(code, now[code]))
	}
	s.raised = now
}
