package policies

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"syncagent/acl"
)

const maxNamedKeys = 10 // in an alarm

// Alarms has the message of each alarm that follows from a set. An empty one is not raised.
type Alarms struct {
	Fork string // the policy was changed in two places

	// The text in force lets keys in that a text of a replaced admin key had put out, or lacks versions that it had kept. That text was
	// made elsewhere, so no command has listed its lines. Only an admin can tell whether they are a thief's: a stolen key signs its own
	// handover, too.
	RevocationLost string
}

// Alarms returns what an operator must know about the set.
func (s Set) Alarms(now time.Time) (a Alarms) {
	in := s.InForce()
	if in == nil {
		return a
	}
	if forks := acl.Forks(in, s.texts); len(forks) > 0 {
		a.Fork = fmt.Sprintf("the policy was changed in two places: serial %d is in force, and lacks the changes of serial %d with hash %x",
			in.Serial, forks[0].Serial, forks[0].Hash[:6])
	}
	for _, fork := range acl.VoidForks(in, s.texts, s.void) {
		if lost := s.lostLines(fork, now); lost != "" {
			a.RevocationLost = fmt.Sprintf("serial %d with hash %x, whose admin key was replaced, had %s", fork.Serial, fork.Hash[:6], lost)
			break
		}
	}
	return a
}

// lostLines says what a void text did that the one in force does not. It is empty if there is nothing.
func (s Set) lostLines(void *acl.Signed, now time.Time) string {
	in := s.InForce()
	if keys := in.File.Readmits(void.File, now); len(keys) > 0 {
		return "revoked or retired " + acl.JoinKeys(keys[:min(len(keys), maxNamedKeys)], ", ")
	}
	if len(in.LacksOfFork(void, slices.Concat(s.texts, s.void)).Keeps) > 0 {
		return "kept versions that are void now"
	}
	return ""
}

// RivalAlarm returns the message of the alarm about a text that was refused for a rival handover. For other refusals it is empty.
func (s Set) RivalAlarm(refused error) string {
	if !errors.Is(refused, acl.ErrRival) {
		return ""
	}
	return fmt.Sprintf("%v; this host keeps trusting %s", refused, acl.JoinKeys(s.admins.Keys(), ", "))
}
