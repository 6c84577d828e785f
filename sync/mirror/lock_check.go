package mirror

import (
	"context"
	"maps"
	"slices"

	"syncagent/internal/restartlock"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/trigger"
)

// The lock sees agents, and only the check sees the application. So with Options.Grant, a command starts only after the check has passed
// under the grant that the mirror still has (G17). A step that commands can refuse takes the lock first, and its own check counts. Before
// any other command, the check runs on the files in place. If it fails there, the files stay, the lock goes back, and both are tried again.
//
// A check that has passed clears all runs until the commands and the probe have succeeded. So a holder repeats its command, and rolls
// back, whatever the check would say of an application that the command has taken down. Once that is up, the next step needs another.
//
// These commands need no check:
//
//	after the forced removal of an expired or revoked value   step.Stepper.SkipsCheck
//	after a confirmation                                      the same, board.mayUndo and Mirror.SkipCheck
//	after a trial of new settings that has run a command      StateDir.Owe

// lockCheck applies that rule in a session. A nil one, or one without a lock, lets every command start.
type lockCheck struct {
	site
	commands *commands

	stepGrant string // that the mirror had before the check of the step under way
}

// mayRun reports whether Options.Trial may start outside of a trial. If not, a later pass asks again.
func (lc *lockCheck) mayRun(ctx context.Context, paths []string) bool {
	if lc == nil || lc.lock == nil {
		return true
	}
	if lc.lock.check.pauses() {
		lc.lock.postponed = true
		return false
	}
	if !lc.lock.mayRun() {
		return false
	}
	lc.lock.postponed = !lc.clears(ctx, paths)
	return !lc.lock.postponed
}

// clears reports whether commands may start, and runs the check on the files in place if that is needed. The mirror must have the lock.
func (lc *lockCheck) clears(ctx context.Context, paths []string) bool {
	c := lc.lock.check
	if c.isClear() {
		return true
	}
	grant := c.grant()
	r := lc.commands.checkLive(ctx, paths)
	switch {
	case ctx.Err() != nil:
	case r.Err != nil:
		c.failed(r)
	default:
		c.passed(grant)
		lc.commands.settings.checkPassed()
	}
	return c.isClear()
}

// failure returns the last check for which a command waits. It is zero unless that has failed.
func (lc *lockCheck) failure() trigger.Result {
	if !lc.applies() {
		return trigger.Result{}
	}
	return lc.lock.check.lastFailure()
}

// triggerWaits receives while a trigger waits for the check. The caller then calls clearTriggers.
func (lc *lockCheck) triggerWaits() <-chan struct{} {
	if !lc.applies() {
		return nil
	}
	return lc.lock.check.asked
}

// clearTriggers takes the lock and runs the check for the triggers that wait. It does not wait for the lock, since they ask again.
func (lc *lockCheck) clearTriggers(ctx context.Context) {
	if !lc.applies() || lc.lock.check.isClear() || lc.lock.check.pauses() {
		return
	}
	if !lc.lock.commandUse(lc.o.Triggers, lc.j).IsBusy() || !lc.lock.permits() {
		return
	}
	paths := layout.Set{}
	for _, marks := range lc.j.Due() {
		for path := range marks {
			paths[path] = true
		}
	}
	lc.clears(ctx, slices.Collect(maps.Keys(paths)))
}

// serveTriggers is clearTriggers for a pass that waits for its triggers. The host may have lost the lock since their check.
func (lc *lockCheck) serveTriggers(ctx context.Context) {
	select {
	case <-lc.triggerWaits():
		lc.clearTriggers(ctx)
	default:
	}
}

// applies reports whether commands need the check.
func (lc *lockCheck) applies() bool { return lc != nil && lc.lock != nil && lc.lock.check != nil }

// beforePlan ends the clearance of commands that have succeeded. The lock may stay for the next step, but the check is old by then.
func (lc *lockCheck) beforePlan() {
	if lc.applies() && lc.lock.commandUse(lc.o.Triggers, lc.j) == (restartlock.Use{}) {
		lc.lock.check.set("")
	}
}

// beforeStep also ends it if the application answers again, and only the rest of the hold keeps the lock. The command of the next step
// takes a member down that is up, so it needs a check of its own.
func (lc *lockCheck) beforeStep() {
	onlyProbes := lc.lock.commandUse(lc.o.Triggers, lc.j) == restartlock.Use{Probes: true}
	if onlyProbes && lc.lock.lookout.Load().isUp() {
		lc.lock.check.set("")
	}
}

// beforeCheck is called before the check of a step, and checkPassed if that passes.
func (lc *lockCheck) beforeCheck() {
	if lc.applies() {
		lc.stepGrant = lc.lock.check.grant()
	}
}

func (lc *lockCheck) checkPassed() {
	if lc.applies() {
		lc.lock.check.passed(lc.stepGrant)
	}
}

// excuse lets the commands that follow start without the check.
func (lc *lockCheck) excuse() { lc.lock.check.set(anyGrant) }

// MayRun is Options.MayRun for the triggers of the mirror: it also waits for the check. It does not block.
func (m *Mirror) MayRun() bool {
	if m.lock == nil {
		return true
	}
	c := m.lock.check
	if c.isClear() {
		return m.lock.permits()
	}
	if !c.pauses() {
		c.asked.Notify() // the session asks for the lock, so a mirror that cannot run its check takes none
	}
	return false
}

// CheckWait returns the failure of the check that keeps a command from running under the restart lock, and the end of what it has
// printed. The error is nil if no command waits for the check. It does not wait for the disk.
func (m *Mirror) CheckWait() (output string, err error) {
	if m.lock == nil {
		return "", nil
	}
	r := m.lock.check.lastFailure()
	if r.Err == nil || !m.lock.commandUse(m.o.Triggers, m.opened()).IsBusy() {
		return "", nil
	}
	return endOfOutput(r.Output), r.Err
}

// SkipCheck lets the commands that are due start without the check, because an operator has said so.
func (m *Mirror) SkipCheck() {
	j := m.opened()
	if j != nil && m.lock != nil && m.lock.check != nil && m.lock.commandUse(m.o.Triggers, j).IsBusy() {
		m.lock.check.note(anyGrant)
	}
}
