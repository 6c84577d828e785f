package holdup

import (
	"fmt"
	"strings"
)

// This file words the reasons for people. Commands, logs and the status page all use it, and nothing takes these sentences apart.

// ProbeRuns is a note in the status of a mirror.
const ProbeRuns = "the probe runs"

// String returns the sentence, such as "mirror web: held back: web1 stopped it: CAUSE (wave 1 of 3, /web/a)". It is empty for no reason.
func (r Reason) String() string { return r.sentence() + r.Where() }

// Waiting is String for a host that is asked why it waits.
func (r Reason) Waiting() string {
	const forTurn = "it waits for its turn"
	switch {
	case !r.AwaitsTurn():
		return r.String()
	case r.Withheld:
		return forTurn
	}
	return forTurn + ": " + r.String()
}

// Headline returns String without the details, such as "held back: web1 stopped it".
func (r Reason) Headline() string {
	if r.Kind == WaitStopped {
		r.Cause = ""
	}
	r.Lost = 0
	return r.sentence()
}

// Where returns the end of String, which names the wave and the path. It is empty if those are not known.
func (r Reason) Where() string {
	switch {
	case r.Step == 0:
		return ""
	case r.Paths > 1:
		return fmt.Sprintf(" (%s, %s in a change of %d paths)", r.Wave(), r.Path, r.Paths)
	}
	return fmt.Sprintf(" (%s, %s)", r.Wave(), r.Path)
}

// Wave names the step of the waves.
func (r Reason) Wave() string { return fmt.Sprintf("wave %d of %d", r.Step, r.Steps) }

// sentence is String without Where.
func (r Reason) sentence() string {
	const seeStatus = "; syncagent status on that host shows why"
	switch {
	case r.Withheld && r.Held:
		return "held back by " + r.Host + seeStatus
	case r.Withheld && r.SwitchedOff():
		return "a mirror there: " + r.words()
	case r.Withheld && r.Kind == Failed:
		return "a mirror or a trigger there fails" + seeStatus
	}
	text := r.words()
	if r.Lost > 0 {
		text += fmt.Sprintf("; the change may have taken %d hosts down: find the cause there, then write one of its files again", r.Lost)
	}
	if r.Held {
		text = "held back: " + text
	}
	if r.Mirror != "" {
		text = "mirror " + r.Mirror + ": " + text
	}
	return text
}

// words returns what the kind means.
func (r Reason) words() string {
	host := r.Host
	if r.Step == 1 && host != FormerMember {
		host = "canary " + host
	}
	switch r.Kind {
	case "", WaitOther, Failed, NoAnswer:
		return r.Cause
	case WaitJustCome:
		return "the change is new, and the other hosts have not been asked yet"
	case WaitTrying:
		return host + " is testing the change"
	case WaitSoaking:
		return "the change is soaking on " + host
	case WaitAbsent:
		return host + " may have the change, but is unreachable; another host tries it within five minutes"
	case WaitNext:
		return host + " goes first"
	case WaitOthers:
		return "the current wave is full, and this host is in a later one"
	case WaitStopped:
		return join(r.Host+" stopped it", ": ", r.Cause)
	case WaitLost:
		return r.Host + " is unreachable"
	case WaitStoppedAside:
		return "another host has stopped it"
	case WaitStarting:
		return "this host has just started, and is still connecting to the others"
	case WaitPaused:
		return "this host is disconnected from the others until `syncagent peers resume`"
	case WaitInterrupted:
		return "the agent was paused or stopped while it asked the other hosts"
	case WaitOtherMirror:
		return "another mirror on this host still waits with its part of the same write"
	case WaitOtherMirrorFailed:
		return "another mirror on this host has refused its part of the same write"
	case WaitOtherMirrorDown:
		return "another mirror on this host lacks a stopped part of the same write, and is not running; start or remove it"
	case WaitLock:
		return "it waits for a restart lock"
	case WaitRollout:
		return "a rollout has replaced a part of the change, so the rest waits until the rollout ends"
	case LockBlocked:
		return r.Host + " blocks " + r.lockWords()
	case LockHindered:
		return "this host cannot take " + r.lockWords()
	case LockAsking:
		return "this host asks for " + r.lockWords()
	case LockCheckFails:
		return join("its check fails ("+r.Cause+"), so its command waits without the restart lock", "; ", r.Remedy)
	case ServiceAwaited:
		return "its service does not run yet: the host or its agent is restarting"
	case ServiceInTrial:
		return "its service is stopped while a new services file is tested"
	case Paused:
		return "it is paused"
	case ServiceStopped:
		return "its service does not run: the files stay as they are"
	case Unreadable:
		return "its policy does not let it read all of this"
	}
	return join(strings.TrimSpace(r.Host+" "+string(r.Kind)), ": ", r.Cause) // of a later release
}

// lockWords names the lock, the cause and the remedy.
func (r Reason) lockWords() string {
	if r.Withheld {
		return join("a restart lock", ": ", r.Cause) + "; `syncagent status` on the waiting host shows more"
	}
	return join("the restart lock "+r.Lock+": "+r.Cause, "; ", r.Remedy)
}

// join returns a text with an addition, which may be empty.
func join(text, separator, addition string) string {
	if addition == "" {
		return text
	}
	return text + separator + addition
}
