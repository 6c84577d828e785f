package mirror

import (
	"cmp"
	"context"
	"encoding/json"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/journal"
)

// A change that the check refuses in place has been live for a moment, although nobody has set Options.CheckInPlace. So it is not
// tried again, as after a rollback. There are three exceptions:
//
//   - The check fails with the old files too, as during an outage. The change gets its next try when the check passes with those.
//   - The settings are on trial. The check may need the files of another service, for which the trial waits only seconds.
//   - To call Once is to ask for another try.

// The ends of the reason for such a refusal. The second one follows the first.
const (
	whyNoRetry = "; the change is tried again only if you put one of its values again"
	whyExcused = ", or when the check stops failing with the files before it"
)

// liveRefusalFile has a liveRefusal. It is no part of the journal, because earlier releases refuse a journal with an unknown field.
const liveRefusalFile = ".refused"

// liveRefusal is the last such refusal that the journal lets the mirror retry.
type liveRefusal struct {
	Change  string `json:"change"` // see nameOf
	Why     string `json:"why"`
	Excused bool   `json:"excused,omitempty"` // the check has failed with the old files too
}

// nameOf names what was refused. The name of a change stays while values with a TTL come and go, but not every step has one.
func (c *checker) nameOf(r journal.Refusal) string {
	return c.o.digestCheck() + " " + cmp.Or(r.Change, r.State)
}

// tookBack is called when the files are back after a failure in place. It waits for other parts of the write, and decides about a retry.
func (c *checker) tookBack(ctx context.Context) error {
	if !c.stepper.Refused() {
		if c.partsHelp(ctx, c.failed) || ctx.Err() != nil {
			c.todo.outdate(1) // the next pass plans the step again
			return ctx.Err()
		}
		if err := c.refuse(c.failed.Result); err != nil {
			return err
		}
	}
	if c.o.CheckInPlace || c.placed == asRepair { // the retries of a repair are staged
		return nil
	}
	refusal := c.refusal
	excused := c.commands.checkLive(ctx, nil).Err != nil
	if ctx.Err() != nil {
		return ctx.Err()
	}
	refusal.Why += whyNoRetry
	if excused {
		refusal.Why += whyExcused
	}
	refusal.Retry = excused || c.commands.settings.undecided()
	if refusal.Retry {
		text, _ := json.Marshal(liveRefusal{Change: c.nameOf(refusal), Why: refusal.Why, Excused: excused}) // strings always have an encoding
		if err := c.state.WriteFile(liveRefusalFile, text); err != nil {
			return err
		}
	}
	c.commands.refused(refusal.Why, c.failed.Output)
	return c.stepper.Refuse(refusal, journal.Record{})
}

// repeatRefusal refuses the step under way again, if it is such a change and no exception applies now.
func (c *checker) repeatRefusal(ctx context.Context) error {
	if !c.stepper.Repeats() || c.once || c.commands.settings.undecided() {
		return nil
	}
	var last liveRefusal
	text, _ := c.state.ReadFile(liveRefusalFile) // if it is lost, the change gets one more try
	again := c.stepper.NewRefusal("", progress.FailureCheck)
	sameChange := json.Unmarshal(text, &last) == nil && last.Change == c.nameOf(again)
	if !sameChange || (last.Excused && c.commands.checkLive(ctx, nil).Err == nil) {
		return nil
	}
	again.Why, again.Retry = last.Why, last.Excused
	return c.stepper.Refuse(again, journal.Record{})
}
