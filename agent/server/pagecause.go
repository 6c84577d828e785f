package server

import (
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/cause"
	"syncagent/internal/lazyregexp"
)

// causeTexts are for every viewer. They name no path, and reveal no more than the hint for the cause, which is public.
var causeTexts = map[string]string{
	cause.Removals:     "too many files would be removed at once",
	cause.Retained:     "files are no longer in the store, but nobody deleted them",
	cause.NoRight:      "the policy no longer lets this host read the mirror's files",
	cause.Withdrawn:    "the file of a template has values that this host may no longer read",
	cause.Ended:        "a service has ended, and left files that this host may no longer read",
	cause.NoRoom:       "the disk has no room for a large file of the change",
	cause.Edited:       "the check fails if a local edit or removal is undone, so it stays",
	cause.Stopped:      "a wave, a rollout or another host has stopped the change",
	cause.Services:     "a change of the services file was stopped",
	cause.Refused:      "the change failed its check, command or probe",
	cause.Drifted:      "files differ from their values, and the mirror only reports drift",
	cause.Unwritable:   "some paths could not be mirrored",
	cause.Unrendered:   "the file of a template could not be updated",
	cause.Replaced:     "the mirror no longer recognizes its directory",
	cause.Link:         "the mirror's directory is reached through a symbolic link",
	cause.Unbound:      "the mirror's directory was replaced, and the new one is not writable until a restart",
	cause.Closed:       "the mirror's settings cannot work on this host",
	cause.DamagedValue: "a stored value is corrupt, and is fetched again from other hosts",
	cause.DamagedRows:  "the database is corrupt, and is rebuilt at the next start",
	cause.Revoked:      "the key of this host was revoked",
	cause.Retired:      "the key of this host was retired",
	cause.Unlisted:     "the policy does not list this host as a member",
	cause.Unreached:    "this host has not received the policy from a member yet",
	cause.RunsTwice:    "two running hosts use the identity of one member",
	cause.WrongClock:   "the clocks of this host and other hosts differ by more than five minutes",
	cause.TimeAhead:    "the agent's clock is ahead of the system clock",
}

// preamble matches what a message says before its cause: which mirror failed, how many paths it concerns, or what the agent does now.
// Scripts read the messages and older hosts send them, so the page shortens them. A message of another form is shown whole.
var preamble = lazyregexp.New(`^(mirror [^:]+: )?(halted: |[^:]+: \d+, first /.*?: |[^:;]+ stay in (force|use): )?`)

// alarmText returns the text of an alarm's closed row, which begins with the cause if that is known, and what the open row adds.
func alarmText(a *apiv1.Alarm) (text, detail string) {
	message := a.GetMessage()
	if message == "" { // the viewer may not see it
		if known := causeTexts[alarmcode.CauseOf(a.GetHint())]; known != "" {
			return known, ""
		}
		kind := alarmcode.Of(a.GetCode())
		return kind.Means, kind.Detail
	}
	text = preamble.ReplaceAllString(message, "")
	if text != message {
		detail = message
	}
	return strings.TrimPrefix(a.GetSubject()+": "+text, ": "), detail
}
