package mirror

import (
	"context"
	"errors"
	"time"

	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/trigger"
)

// Options.Probe is the last part of a trial. The pass waits for it, so a state that the probe has not passed is never the last good
// one. If a later change cannot wait, the change on trial goes back without a verdict, and the next pass tries both together. See
// postponed.go for the commands in between.

// DefaultHold is Options.Hold of a mirror that sets none.
const DefaultHold = check.DefaultHold

// maxYields is how many probes in a row give way to later changes. The next one runs to its verdict: a value that is written all the
// time must neither keep a good change out nor a bad one live. Only what takes a value away still ends it.
const maxYields = 2

// prober runs Options.Probe for a change.
type prober struct {
	site
	ledger    *ledger
	commands  *commands
	backlog   *backlog
	lockCheck *lockCheck
	overtake  func(gaveWay bool) (waits, mayRepair bool) // see arrivals.overtake
	board     *board
	yields    *int // probes in a row that gave way to a later change, in any session

	loadedAt time.Time // when the last probe began, or last waited for the triggers; the time to come up counts from there
}

// gaveWay counts a probe that was overtaken.
func (pr *prober) gaveWay() { *pr.yields++ }

// probe lets the triggers see the files as they are, and has judge run the probe. Meanwhile no command waits for this mirror.
func (pr *prober) probe(ctx context.Context, paths []string, judge func(*check.Probe, context.Context) trigger.Result) trigger.Result {
	changed := layout.NewSet(paths...)
	pr.board.markFilled()
	endProbe := pr.board.beginProbe()
	defer endProbe()
	pr.ledger.notify()
	pr.o.Triggers.Ignore()
	defer pr.o.Triggers.Changing(ctx)
	defer pr.backlog.block(false)()
	if pr.once {
		_ = pr.o.Triggers.RunPending(ctx, pr.o.ran(pr.j)) // Loaded finds what failed
	}
	pr.loadedAt = time.Now()
	r := judge(&check.Probe{
		Job: pr.commands.probeJob(paths), Hold: pr.o.Hold,
		Loaded: func() (bool, []byte, error) {
			if pr.o.Triggers.IsHeld() { // after a rollback; they would never run
				return true, nil, nil
			}
			pr.lockCheck.serveTriggers(ctx)
			loaded, output, err := check.Loaded(pr.j, pr.o.Triggers, pr.o.Prefix, changed)
			if !loaded {
				pr.loadedAt = time.Now()
			}
			return loaded, output, err
		},
		Overtaken: func() (waits, mayRepair bool) { return pr.overtake(*pr.yields >= maxYields) },
	}, ctx)
	if !errors.Is(r.Err, check.ErrOvertaken) {
		*pr.yields = 0
	}
	return r
}
