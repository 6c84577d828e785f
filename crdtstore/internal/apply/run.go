package apply

import (
	"cmp"
	"context"
	"errors"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
)

// Run serves all requests, in turns, until ctx ends. It returns nil then, or the cause of ctx if that is damage, and an error if a
// turn could not be committed. After an error the store must be loaded again.
func (l *Loop) Run(ctx context.Context) error {
	defer close(l.stopped)
	err := l.turns(ctx)
	if cause := context.Cause(ctx); err == nil && errors.Is(cause, disk.ErrCorrupt) {
		err = cause
	}
	l.queue.fail(cmp.Or(err, ErrClosed))
	l.drain()
	l.queue.fail(ErrClosed)
	return err
}

// turns makes turns until ctx ends or one fails.
func (l *Loop) turns(ctx context.Context) error {
	l.ending = ctx.Done()
	l.lookAtDisk() // raises the alarm now, not with the next write
	for l.wait(ctx) == nil {
		if l.DB.Room() == disk.NoRoom {
			l.refuse(ctx)
			continue
		}
		if err := l.Step(); err != nil {
			return err
		}
	}
	return nil
}

// wait collects requests. It returns at once if there is work left, otherwise when a request comes or something falls
// due.
func (l *Loop) wait(ctx context.Context) error {
	slept := time.After(l.idle()) // ClockAhead may wake the apply loop every few seconds
	for !l.Due() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case r := <-l.inbox:
			l.Add(r)
		case <-slept:
			return nil
		}
	}
	l.drain()
	return ctx.Err()
}

// Due reports whether there is work for a turn now.
func (l *Loop) Due() bool { return l.busy() || l.idle() == 0 }

// busy reports whether there is work left from the last turn, or the clock was set.
func (l *Loop) busy() bool {
	clockSet := l.clockCorrected() || l.clockUnjudged()
	return clockSet || l.queue.pending() || l.counters.Judging() || l.Wants.AnyAgain() || l.invitedJudged == 0 || l.hasGarbage()
}

// idle returns how long the apply loop may sleep if no request comes.
func (l *Loop) idle() time.Duration {
	ms := time.Minute.Milliseconds()
	if l.Wants.Len() > 0 {
		ms = giveUpIdle
	}
	if l.full != notFull {
		ms = min(ms, fullLook.Milliseconds())
	}
	if l.unsynced {
		_, mono := l.Clock.Now()
		ms = max((l.lastSync+syncWithin-mono).Milliseconds(), 0) + 1
	}
	if l.wake != 0 {
		ms = min(ms, max(l.wake-l.Clock.Milli(), 0)) // 300 years do not fit into a time.Duration
	}
	if l.unjudged.due != 0 {
		ms = min(ms, max(l.unjudged.due-l.Clock.Milli(), 0))
	}
	return time.Duration(ms) * time.Millisecond
}

func (l *Loop) wakeAt(ms int64) {
	if l.wake == 0 || ms < l.wake {
		l.wake = ms
	}
}

func (l *Loop) drain() {
	for {
		select {
		case r := <-l.inbox:
			l.Add(r)
		default:
			return
		}
	}
}

// Add adds a request to those for the next turns. Only the goroutine that makes the turns may call it; others call Send.
func (l *Loop) Add(r Request) { r.enqueue(&l.queue) }

// Wake makes the loop look whether something is due.
func (l *Loop) Wake() {
	select {
	case l.inbox <- wakeUp{}:
	default:
	}
}

// Send passes a request to the apply loop.
func (l *Loop) Send(ctx context.Context, r Request) error {
	select {
	case l.inbox <- r:
		return nil
	case <-l.stopped:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Await waits for the apply loop's answer. The apply loop answers every request that it has received. So if ctx ends first, the
// outcome is unknown to the caller, but the request is not lost.
func Await[T any](ctx context.Context, l *Loop, done <-chan T) (v T, err error) {
	select {
	case v = <-done:
		return v, nil
	case <-ctx.Done():
		return v, ctx.Err()
	case <-l.stopped:
		select {
		case v = <-done:
			return v, nil
		default:
			return v, ErrClosed
		}
	}
}

// CatchUp makes turns until nothing is left to do. It takes the place of Run.
func (l *Loop) CatchUp() error {
	for l.busy() {
		if err := l.Step(); err != nil {
			return err
		}
	}
	return nil
}

// Parked returns a block that waiting blocks follow, and whether there are any, or were and had to be dropped.
func (l *Loop) Parked() (lacks record.Digest, waiting bool) {
	for _, p := range l.parked.Select(func(*Parcel) bool { return true }) {
		return p.Block.Prev, true
	}
	return lacks, l.parked.Dropped > 0
}

// isRunning reports whether Run takes the turns. A simulation takes them one by one instead.
func (l *Loop) isRunning() bool { return l.ending != nil }
