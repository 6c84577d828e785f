package mirrors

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
		case one.paused: // other hosts match this with its alarm by the prefix
			all = append(all, s.pauses.of(&one).message(one.prefix))
		case !one.isGone():
		case len(one.uses) == 0, len(one.uses) > maxStoppedUses:
			all = append(all, one.end.message(cmp.Or(one.value, one.scope())))
		default:
			for _, prefix := range one.uses {
				all = append(all, one.end.message(prefix))
			}
		}
	}
	return all
}
