package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// Somebody who removes the directory of a running mirror may also have removed what its files need. So that refill is a chore, see
// housekeeping.go. A directory that a starting mirror finds lost is refilled unchecked: after a reboot, checks fail for causes that pass.

// refillFile exists while a refill needs the consent of the check. It has the digest of the check that has refused it, if one has.
// Only a pass ends that refusal, since after a restart the check may fail for a while with any files.
const refillFile = ".refill"

const whyNoRefill = "the directory was emptied on this host, and the check fails if it is refilled, so it stays empty"

// howToRefillOnce is the advice of Once, after which no mirror is left that could take a confirmation.
const howToRefillOnce = "if the check needs the files of another mirror, run that mirror first; to force the refill, run this one without its check"

// noteLoss records whether the check judges the refill of a directory that was just found lost.
func (m *Mirror) noteLoss(use purpose) error {
	starts := use == forRun && !m.hadRoot
	if starts || !m.o.checksUndos() {
		return m.state().RemoveFile(refillFile)
	}
	return m.state().WriteFile(refillFile, nil)
}

// refillGuard keeps an emptied directory empty while the check fails with its last good files, and with those of the source.
type refillGuard struct {
	site
	stepper  *step.Stepper
	commands *commands
	board    *board
	try      dryRun

	refused  bool     // the last good files may not return
	repaired bool     // with refused: the source has other files, which pass
	fresh    bool     // no pass has begun since that was judged
	leftOut  []string // the paths that the last plan has not written
}

// begin judges a refill if that is due, and then begins the fill, if there is one.
func (g *refillGuard) begin(ctx context.Context) error {
	refuser, err := g.state.ReadFile(refillFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return g.stepper.BeginFill(ctx)
	case err != nil:
	case g.j.Summary().Fill == journal.Refill && g.o.checksUndos():
		g.refused = string(refuser) == g.o.digestCheck()
		g.fresh = true
		err = g.judge(ctx)
	default:
		err = g.allow()
	}
	if err != nil {
		return fmt.Errorf("check the refill of %s: %w", g.o.Dir, err)
	}
	if g.refused {
		g.stepper.SkipRefill()
		return nil
	}
	return g.stepper.BeginFill(ctx)
}

// beginPass tries a refused refill again if that is due. If it may go ahead, the next session makes it.
func (g *refillGuard) beginPass(ctx context.Context) (err error) {
	switch {
	case !g.refused:
		return nil
	case g.j.Summary().Fill == journal.Filled: // by a repair
		return g.allow()
	case slices.ContainsFunc(g.leftOut, g.board.mayUndo):
		err = g.allow()
	case g.stepper.Retries() && !g.fresh:
		err = g.judge(ctx)
	}
	g.fresh = false
	if err == nil && !g.refused {
		return errStartAgain
	}
	return err
}

// judge has the check decide about the last good files, and then about those of the source.
func (g *refillGuard) judge(ctx context.Context) error {
	good, differs, err := g.stepper.LastGoodFiles(ctx)
	if err != nil {
		return err
	}
	if len(good) == 0 {
		return g.allow()
	}
	r, seen := g.try(ctx, good)
	harms := g.refused
	if seen {
		harms = r.Err != nil && (g.refused || g.try.passes(ctx, nil))
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if !harms {
		return g.allow()
	}
	g.commands.refused(whyNoRefill, r.Output)
	g.repaired = differs && g.try.passes(ctx, g.stepper.DesiredFiles())
	if g.refused {
		return nil
	}
	g.refused = true
	return g.state.WriteFile(refillFile, []byte(g.o.digestCheck()))
}

// allow ends the guard's part in a refill.
func (g *refillGuard) allow() error {
	g.refused = false
	return g.state.RemoveFile(refillFile)
}

// advance is step.Stepper.Advance, unless the directory stays empty.
func (g *refillGuard) advance(ctx context.Context, p plan.Plan) (more bool, err error) {
	g.leftOut = nil
	if !g.refused || len(p.Changes()) == 0 {
		return g.stepper.Advance(ctx, p)
	}
	if g.repaired {
		return g.stepper.AdvanceInTurn(ctx, p)
	}
	g.leftOut = plan.Paths(p.Changes())
	return false, g.stepper.LeaveOut(p, whyNoRefill)
}

// endPass returns the paths that stay without their files.
func (g *refillGuard) endPass() []string { return g.leftOut }
