package server

import (
	"cmp"
	"strings"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
)

// causeTexts are for every viewer. They name no path, and reveal no more than the hint for the cause, which is public.
var causeTexts = map[string]string{
	alarmcode.CauseRemovals:     "too many files would be removed at once",
	alarmcode.CauseRetained:     "files are no longer in the store, but nobody deleted them",
	alarmcode.CauseNoRight:      "the policy no longer lets this host read the mirror's files",
	alarmcode.CauseWithdrawn:    "the file of a template has values that this host may no longer read",
	alarmcode.CauseEnded:        "a service has ended, and left files that this host may no longer read",
	alarmcode.CauseNoRoom:       "the disk has no room for a large file of the change",
	alarmcode.CauseEdited:       "the check fails if a local edit or removal is undone, so it stays",
	alarmcode.CauseStopped:      "a wave, a rollout or another host has stopped the change",
	alarmcode.CauseServices:     "a change of the services file was stopped",
	alarmcode.CauseRefused:      "the change failed its check, command or probe",
	alarmcode.CauseDrifted:      "files differ from their values, and the mirror only reports drift",
	alarmcode.CauseUnwritable:   "some paths could not be mirrored",
	alarmcode.CauseUnrendered:   "the file of a template could not be updated",
	alarmcode.CauseEmptyList:    "a list of a template has no value, so it keeps its last items",
	alarmcode.CauseReplaced:     "the mirror no longer recognizes its directory",
	alarmcode.CauseLink:         "the mirror's directory is reached through a symbolic link",
	alarmcode.CauseUnbound:      "the mirror's directory was replaced, and the new one is not writable until a restart",
	alarmcode.CauseClosed:       "the mirror's settings cannot work on this host",
	alarmcode.CauseProbeFails:   "the probe of the registration fails",
	alarmcode.CauseUnprobed:     "the probe of the registration does not run",
	alarmcode.CauseNoAddress:    "the host cannot choose an address for the registration",
	alarmcode.CauseNoRule:       "the policy does not let the host write the path of the registration",
	alarmcode.CauseClash:        "an earlier registration of the host has the same name or path",
	alarmcode.CauseSkew:         "the clock skew between the host and a reader is too large for the TTL of the registration",
	alarmcode.CauseUnwritten:    "the value of the registration cannot be written",
	alarmcode.CauseUndeleted:    "the value of the registration cannot be deleted",
	alarmcode.CauseDamagedValue: "a stored value is corrupt, and is fetched again from other hosts",
	alarmcode.CauseDamagedRows:  "the database is corrupt, and is rebuilt at the next start",
	alarmcode.CauseRevoked:      "the key of this host was revoked",
	alarmcode.CauseRetired:      "the key of this host was retired",
	alarmcode.CauseUnlisted:     "the policy does not list this host as a member",
	alarmcode.CauseUnreached:    "this host has not received the policy from a member yet",
	alarmcode.CauseRunsTwice:    "two running hosts use the identity of one member",
	alarmcode.CauseMaybeCopy:    "this host has moved, and checks that it is no clone before it connects",
	alarmcode.CauseWrongClock:   "the clocks of this host and other hosts differ by more than five minutes",
	alarmcode.CauseTimeAhead:    "the agent's clock is ahead of the system clock",
}

// alarmText returns the text of an alarm's closed row, which begins with the cause if that is known, and what the open row adds.
func alarmText(a *apiv1.Alarm) (text, detail string) {
	message := a.GetMessage()
	if message == "" { // the viewer may not see it
		if known := causeTexts[a.GetCause()]; known != "" {
			return known, ""
		}
		kind := alarmcode.Of(a.GetCode())
		return kind.Means, kind.Detail
	}
	text = message
	if r := reasons.Of(a.GetReason()); r.Kind == holdup.Failed || r.Held {
		text = r.String()
	}
	if text != message {
		detail = message
	}
	return strings.TrimPrefix(a.GetSubject()+": "+text, ": "), detail
}

// whichOne returns what the viewer knows the mirror or the registration of an alarm by. It is empty for other alarms, and for one of
// 0.10.0 that is known only by a path which the viewer may not see.
func whichOne(a *apiv1.Alarm) string {
	if !alarm.TakesName(a.GetCode()) {
		return ""
	}
	return cmp.Or(a.GetName(), a.GetSubject(), a.GetPosition())
}

// problemLines returns the problems of a host for the table of all hosts. The cause stands in for a message that the viewer may not see.
func problemLines(h *apiv1.Host) (lines []string) {
	for _, p := range api.HostProblemsWithAlarms(h, false) {
		if a := p.Alarm; a != nil && a.GetMessage() == "" {
			text, _ := alarmText(a)
			p.Line = a.GetCode() + ": " + strings.TrimPrefix(whichOne(a)+": "+text, ": ")
		}
		lines = append(lines, p.Line)
	}
	return lines
}
