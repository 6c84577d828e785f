package mirrors

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"syncagent/internal/cause"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

// alarmingStates are the states that raise an alarm, whose code has the state at its end.
var alarmingStates = []mirror.State{mirror.StateHalted, mirror.StateHeld, mirror.StateIncomplete, mirror.StateFailing, statePaused}

const (
	alarmState         = "mirror-" // before a state
	alarmGone          = "mirror-gone"
	alarmStalled       = "mirror-stalled"
	alarmUnchecked     = "mirror-unchecked"
	alarmServices      = "services"
	alarmTriggerFiles  = "trigger-files"
	alarmTriggerFailed = "trigger-failed"
)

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
	if because == cause.Stalled {
		t.add(alarmStalled, name, why)
		return
	}
	if state == mirror.StateSyncing {
		because = before[causesKey][name]
	}
	t.add(causesKey, name, because)
	why = strings.TrimPrefix(why, "mirror "+name+": ") // an alarm is shown after the name
	for _, bad := range alarmingStates {
		code := alarmState + string(bad)
		switch state {
		case bad:
			t.add(code, name, cmp.Or(why, string(state)))
		case mirror.StateSyncing:
			t.add(code, name, before[code][name])
		}
	}
}

// updateHeld has the alarm about a stopped change say what its successor waits for, in place of blaming a value that is gone.
func (t alarmTexts) updateHeld(name string, notes []string) {
	code := alarmState + string(mirror.StateHeld)
	i := slices.IndexFunc(notes, func(note string) bool { return strings.HasPrefix(note, mirror.WaitsForTurn) })
	if i >= 0 && strings.HasPrefix(t[code][name], mirror.HeldBack) {
		t[code][name] = mirror.HeldBack + notes[i]
	}
}

// updateAlarms raises and clears the alarms of all mirrors.
func (s *Set) updateAlarms() {
	now := alarmTexts{}
	for _, one := range s.current().list {
		one.addAlarms(now, s.raised)
	}
	s.services.addAlarms(now, s.raised, time.Now())
	for _, code := range []string{alarmGone, alarmStalled, alarmUnchecked, alarmServices, alarmTriggerFiles, alarmTriggerFailed} {
		s.o.Alarms.Replace(code, now[code])
	}
	for _, bad := range alarmingStates {
		code := alarmState + string(bad)
		s.o.Alarms.ReplaceFor(now[causesKey], code, now[code])
	}
	s.raised = now
}

// addAlarms adds what is wrong with the mirror. It names the path of a failed command and not the command, which can hold a secret: alarms
// go to logs, to other hosts and to support.
func (one *Mirror) addAlarms(now, before alarmTexts) {
	status := one.Status()
	now.addState(one.title, status.State, status.LastError, status.Cause, before)
	now.add(alarmUnchecked, one.title, status.Unchecked)
	now.updateHeld(one.title, status.Notes)
	now.add(alarmTriggerFiles, one.title, one.triggerErr)
	triggers := one.triggers.Status()
	if i := slices.IndexFunc(triggers, func(t trigger.Status) bool { return t.LastError != "" }); i >= 0 {
		now.add(alarmTriggerFailed, one.title, "the command after a change of "+triggers[i].Path+": "+triggers[i].LastError)
	}
}
