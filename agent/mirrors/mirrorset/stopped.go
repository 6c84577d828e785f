package mirrorset

import (
	"cmp"

	apiv1 "syncagent/agent/api/v1"
)

// maxStoppedUses is how many paths a report names for a stopped template. One that uses more counts for all values.
const maxStoppedUses = 8

// Stopped implements fleet.Mirrors.
func (s *Set) Stopped() (all []*apiv1.StoppedMirror) {
	for _, one := range s.outlines() {
		switch {
		case one.Paused: // other hosts match this with its alarm by the prefix
			all = append(all, s.pauses.of(&one).Message(one.Prefix))
		case !one.IsGone():
		case len(one.Uses) == 0, len(one.Uses) > maxStoppedUses:
			all = append(all, one.End.Message(cmp.Or(one.Value, one.Scope())))
		default:
			for _, prefix := range one.Uses {
				all = append(all, one.End.Message(prefix))
			}
		}
	}
	return all
}
