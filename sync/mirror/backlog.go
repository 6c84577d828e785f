package mirror

import (
	"time"

	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/trigger"
)

// backlog tells the triggers what waits while a pass waits for a command. A command that has timed out gets more time only as long as
// nothing does.
type backlog struct {
	site
	arrivals *arrivals
	stepper  *step.Stepper
	wake     <-chan struct{} // has a message after a confirmation, or when a turn has come

	// onlyRetries says that an earlier pass has tried every step of this one. These do not count as waiting, so a slow command gets its
	// time in the end.
	onlyRetries bool
}

// block is called before the pass waits for a command, and the result afterwards. First says that it is the first run for these files.
func (b *backlog) block(first bool) (end func()) {
	rest := b.stepper.Rest()
	stepsWait := rest.Delayed || (rest.Steps && !b.onlyRetries)
	box := b.arrivals.box
	counts := func(path string, _ Change) bool { return b.filter.Takes(b.o.relative(path)) }
	waits := func() bool {
		if box == nil { // after a crash, the trial is finished before the source is watched
			return !b.once
		}
		expired := !rest.Expiry.IsZero() && time.Now().After(rest.Expiry)
		mayBeRevoked := rest.Superseded && b.arrivals.rights.Load()
		return stepsWait || expired || mayBeRevoked || len(b.wake) > 0 || box.Has(counts)
	}
	return b.o.Triggers.Block(trigger.Blocked{Backlog: waits, NewChange: first && !b.onlyRetries})
}
