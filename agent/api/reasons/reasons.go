// Package reasons converts a holdup.Reason to and from its message in the API. It does no I/O, and nothing in it blocks.
package reasons

import (
	"math"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/holdup"
)

// Message returns a reason as the API has it; nil for none.
func Message(r holdup.Reason) *apiv1.Reason {
	if r.IsZero() {
		return nil
	}
	return &apiv1.Reason{
		Kind: string(r.Kind), Held: r.Held, Mirror: r.Mirror, Host: r.Host, Cause: r.Cause, Lost: uint32(r.Lost),
		Step: uint32(r.Step), Steps: uint32(r.Steps), Path: r.Path, Paths: uint32(r.Paths),
		Lock: r.Lock, Remedy: r.Remedy, Withheld: r.Withheld,
	}
}

// Of is the reverse of Message.
func Of(m *apiv1.Reason) holdup.Reason {
	if m.GetKind() == "" {
		return holdup.Reason{}
	}
	count := func(n uint32) int { return int(min(n, math.MaxInt32)) }
	return holdup.Reason{
		Kind: holdup.ReasonKind(m.GetKind()), Held: m.GetHeld(), Mirror: m.GetMirror(), Host: m.GetHost(), Cause: m.GetCause(), Lost: count(m.GetLost()),
		Step: count(m.GetStep()), Steps: count(m.GetSteps()), Path: m.GetPath(), Paths: count(m.GetPaths()),
		Lock: m.GetLock(), Remedy: m.GetRemedy(), Withheld: m.GetWithheld(),
	}
}

// Deadline returns the words with which the message of an alarm ends if the alarm has a deadline.
func Deadline(t time.Time) string {
	return "; after " + api.UTC(t) + " a new host may not get the last good files"
}
