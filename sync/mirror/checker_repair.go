package mirror

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/journal"
)

// A check that asks a daemon judges the live files, even while a change is staged. If those have gone bad, it would refuse their repair.
// So if a check fails with both, the change is checked in place: at worst a bad file replaces a bad one for a moment. Each change gets that
// chance once, and its retries are staged. Two kinds of check never get it:
//
//   - One that names $SYNCAGENT_STAGED sees the change, and its user wants no unchecked file in place.
//   - With a restart lock, the check fails on purpose while another member of the cluster is down.

// noRepairsFile has the changes that are known to be no such repair, by nameOf, with the time of that finding.
const noRepairsFile = ".no-repairs"

// maxNoRepairs bounds that file. Several changes can be refused at a time, since values with a TTL are tried on their own.
const maxNoRepairs = 64

// mayRepair reports whether the step under way is to be checked in place, after its staged files have failed.
func (c *checker) mayRepair(ctx context.Context, staged check.Outcome) bool {
	if staged.UsedStaged || staged.NamesStaged || c.o.MayRun != nil {
		return false
	}
	refusal := c.stepper.NewRefusal("", progress.FailureCheck)
	if _, known := recall[time.Time](c.state, noRepairsFile)[c.nameOf(refusal)]; known {
		return false
	}
	if c.commands.checkLive(ctx, nil).Err != nil {
		return ctx.Err() == nil
	}
	c.noteNoRepair(refusal) // the check tells the change from the live files
	return false
}

func (c *checker) noteNoRepair(r journal.Refusal) {
	all := recall[time.Time](c.state, noRepairsFile)
	if len(all) >= maxNoRepairs {
		delete(all, slices.MinFunc(slices.Collect(maps.Keys(all)), func(a, b string) int { return all[a].Compare(all[b]) }))
	}
	all[c.nameOf(r)] = time.Now()
	remember(c.state, noRepairsFile, all)
}
