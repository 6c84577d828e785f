package apply

import (
	"errors"
	"time"

	"syncagent/crdtstore/internal/chain"
	"syncagent/internal/test/fault"
)

// Step makes one turn: it takes what is ready, commits all of it at once, and concludes it. An error means that the process must
// start again: the turn is stored as a whole or not at all, and nobody was told of it.
func (l *Loop) Step() error {
	if err := l.runBetween(); err != nil {
		return err
	}
	if l.clockCorrected() {
		l.followClock()
	}
	defer l.Clock.Begin()()
	t := l.newTurn()
	defer t.view.Close()
	ended, err := t.collect(l.lookAtDisk())
	if err != nil {
		return err
	}
	if !l.Filling { // the restored store has to show what the backup says first
		t.acceptOrders()
	}
	fault.Point("turn.collected")
	if err := t.finishAndStore(); err != nil {
		return err
	}
	fault.Point("turn.finished")
	if err := t.commit(); err != nil {
		return err
	}
	t.reportAges()
	l.wrote, l.lastPaths, l.lastRows = len(t.local), len(t.paths), t.rows.Len()
	return t.conclude(ended)
}

// ended lists the requests that this turn finishes.
type ended struct {
	ingests []*Ingest
	answers []*Answers
	task    *Task
}

// collect does steps 1 and 2 of a turn: first everything from outside, then this host's own writes. A write that was
// too large to share the last turn has this one to itself.
func (t *Turn) collect(full fullness) (done ended, err error) {
	if t.loop.clockUnjudged() { // before any write is judged
		return done, t.JudgeClock(false)
	}
	if t.invitedDue() {
		return done, t.judgeInvited()
	}
	if q := &t.loop.queue; len(q.tasks) > 0 {
		done.task, q.tasks = q.tasks[0], q.tasks[1:]
		return done, done.task.do(t)
	}
	if t.loop.hasGarbage() && !t.loop.segments.collected { // in every other turn, as others wait
		t.loop.segments.collected = true
		return done, t.collectGarbage()
	}
	t.loop.segments.collected = false
	if t.loop.passedOver {
		t.loop.passedOver = false
		return done, t.takeWrites(full)
	}
	if err := t.due(); err != nil {
		return done, err
	}
	if err := t.rejudge(); err != nil {
		return done, err
	}
	done.answers, err = t.takeAnswers(full >= belowHalf)
	if err != nil {
		return done, err
	}
	done.ingests, err = t.takeParcels(full >= belowHalf)
	if err != nil {
		return done, err
	}
	if err := t.repeatRunning(); err != nil {
		return done, err
	}
	return done, t.takeWrites(full)
}

// finishAndStore is step 3 of a turn. In Run, what follows from the entries is computed while they are written. Elsewhere, as in
// simulations, one comes after the other.
func (t *Turn) finishAndStore() error {
	if len(t.contents) == 0 {
		return t.finish()
	}
	finished := make(chan error, 1)
	finish := func() { finished <- t.finish() }
	if !t.loop.isRunning() {
		finish()
	} else {
		go finish()
	}
	err := t.storeSegment()
	return errors.Join(<-finished, err)
}

// commit is step 4 of a turn. Its segment is durable before the rows that name it; after a crash in between, the next start
// removes the file.
func (t *Turn) commit() error {
	l := t.loop
	t.countSegments()
	fault.Point("turn.before-commit")
	if t.rows.Len() > 0 {
		if err := l.commit(t.rows); err != nil {
			return err
		}
		l.unsynced = true
	}
	fault.Point("turn.after-commit")
	l.Chunks.Unpin(t.unused)
	return nil
}

// reportAges reports how old foreign writes were when they were committed, but for those that were only published again.
func (t *Turn) reportAges() {
	if t.loop.Callbacks.OnForeign == nil {
		return
	}
	for _, b := range t.foreign {
		if len(b.Writes) > 0 && !chain.Renews(chain.Of(b), b.Writes[0], t.now) {
			t.loop.Callbacks.OnForeign(time.Duration(t.now-b.Writes[0].HLC.Milli()) * time.Millisecond)
		}
	}
}

// newStats returns the present counters. Stats adds what others have to compute.
func (l *Loop) newStats() *Stats {
	st := &Stats{
		Entries: int64(l.counters.Entries), ViewDigest: l.counters.ViewDigest,
		Blocks: int64(l.counters.Blocks), Parked: l.parked.Len(), Withdrawn: l.withdrawn.paths,
		Judging: l.counters.Judging() || l.segments.withdrawn || l.segments.purging, Unready: l.unready.Len(), Incarnation: l.incarnation,
		Withheld: max(int64(l.counters.Withheld)-l.orders.withheld, 0),
	}
	if p := l.Policy(); p != nil {
		st.Serial, st.PolicyHash = p.Serial(), p.Hash()
	}
	return st
}
