package hostlock

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
	"syncagent/internal/selfpath"
	"syncagent/internal/sys/pause"
)

// This file runs the rounds of one restart lock. Each host keeps one value for the lock in the store: idle, asks or holds. A round reads
// what the users on this host need and the values of all hosts, decides what this host's value must be, and writes that.

// These are the times between two rounds.
const (
	// roundAsking applies while this host's request for the lock is on its way to the others.
	roundAsking = 50 * time.Millisecond
	// roundWaiting applies while a user waits for the lock.
	roundWaiting = 250 * time.Millisecond
	// roundIdle applies otherwise. Rounds must continue then, because somebody may remove or overwrite this host's value.
	roundIdle = 2 * time.Second
)

// rounds keeps the value of this host for one lock. One goroutine uses it.
type rounds struct {
	// prefix names the lock.
	prefix string
	// wake is notified when the next round is to start at once.
	wake pause.Signal
	// ledger says what the users of the lock need, and gets the result of each round.
	ledger *ledger
	// store is read for the policy and the values of all hosts.
	store Store
	// writer writes and deletes the value of this host.
	writer *writer
	// network asks the other hosts.
	network Network
	// log gets the errors of rounds.
	log *slog.Logger

	// met says that this host has exchanged values with the others since it registered, see meet. Only then does it ask for the lock.
	met bool
	// unmet is the host whose value this one still lacked when meet last returned.
	unmet restartlock.Blocker
	// heard has what the other hosts answered when they were last asked.
	heard answers
}

// run runs rounds until ctx ends, or until the host no longer takes part in the lock and has deleted its values.
func (r *rounds) run(ctx context.Context, awaitCatchUp func(context.Context) bool) {
	r.ledger.noteHindered(r.prefix, "its agent has yet to catch up with other hosts", "")
	if !awaitCatchUp(ctx) { // somebody may have removed this host's value while it was off
		return
	}
	for logged := ""; ; {
		next, err := r.round(ctx)
		if err != nil && ctx.Err() == nil {
			r.ledger.noteHindered(r.prefix, "it cannot keep its value", err.Error())
			if err.Error() != logged {
				logged = err.Error()
				r.log.Warn("the value of a restart lock cannot be kept", "lock", r.prefix, "error", err)
			}
			next = roundIdle
		}
		if next == 0 || !r.wake.WaitOr(ctx, time.After(next)) {
			return
		}
	}
}

// round runs one round, and returns the time until the next one. Without an error, zero means that this round was the last.
func (r *rounds) round(ctx context.Context) (next time.Duration, err error) {
	own, takesPart, leaves := r.ledger.needs(r.prefix)
	denied := restartlock.Lacks(r.store.Policy(), r.store.Self(), r.prefix)
	switch {
	case !takesPart:
		return r.withdraw(ctx)
	case leaves:
		r.ledger.noteHindered(r.prefix, "it has left", "it takes part again when its agent restarts")
		return roundIdle, nil
	case denied:
		r.ledger.noteDenied(r.prefix, r.whyDenied())
		return roundIdle, nil
	}
	stored, err := readLock(r.store, r.prefix, own.Wants)
	if err != nil {
		return 0, err
	}
	if stored.ownRemoved && own.Holds {
		r.log.Warn("this host has lost a restart lock, because its value was removed", "lock", r.prefix)
		r.ledger.noteLost(r.prefix)
		return roundAsking, nil
	}

	own.Shown, own.Version = stored.own.Value, stored.own.Version
	r.met = r.met && !own.Version.IsZero() // a host without a value registers again
	own.Wants = own.Wants && r.met
	mustMeet := !r.met && !own.Holds
	value, blocker := r.decide(ctx, own, stored)
	if mustMeet {
		blocker = r.unmet
	}
	version := own.Version
	if value != own.Shown || version.IsZero() {
		version, err = r.writer.write(ctx, stored.ownPath, value)
		if err != nil {
			return 0, err
		}
	}
	took := value.Phase == restartlock.Holds && !own.Holds
	r.ledger.noteRound(r.prefix, roundResult{version: version, others: keysOf(stored.others), blocker: blocker, asked: own.Wants, took: took})

	if !own.Wants {
		r.ledger.noteForecast(r.prefix, r.forecast(ctx, stored))
	}
	if mustMeet {
		r.unmet = r.meet(ctx, stored.ownPath, version)
		r.met = r.unmet.Cause == restartlock.NoCause && ctx.Err() == nil
		return roundAsking, nil
	}
	switch {
	case value.Phase == restartlock.Asks && (version != own.Version || isRecent(version)):
		return roundAsking, nil
	case own.Wants, r.ledger.isWanted(r.prefix):
		return roundWaiting, nil
	}
	return roundIdle, nil
}

// isRecent reports whether a version was written in the last few seconds, so that other hosts may be about to receive it.
func isRecent(v record.Version) bool { return time.Since(v.HLC.Time()).Abs() < answersKept }

// withdraw is the round of a host that no longer takes part in the lock. Its results are those of round.
func (r *rounds) withdraw(ctx context.Context) (next time.Duration, err error) {
	deleted, forgotten, err := r.writer.withdraw(ctx, r.prefix)
	switch {
	case !deleted:
		return roundIdle, err
	case !forgotten: // a mirror or a user has come meanwhile
		return roundWaiting, nil
	}
	return 0, nil
}

// whyDenied says what the policy lacks for this host to take part in the lock.
func (r *rounds) whyDenied() holdup.Reason {
	name := r.store.Policy().Alias(r.store.Self())
	if !selfpath.IsName(name) {
		return restartlock.Hindered(r.prefix, "the policy has no name for it", "")
	}
	read, write := restartlock.Rules(name, r.prefix)
	remedy := fmt.Sprintf("it needs the rules `%s` and `%s`, or the same for its group", read, write)
	return restartlock.Hindered(r.prefix, "the policy does not let it take part", remedy)
}
