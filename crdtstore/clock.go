package crdtstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"syncagent/crdtstore/internal/apply"
)

// ResetClock sets agent time back to the wall clock. Use it after a clock ran ahead. Writes dated in the future are
// hidden until they are due, so paths may show older versions again; only a new policy can do that, too (G4). Watches are
// notified as for a new policy.
func (s *Store) ResetClock(ctx context.Context) (ClockReset, error) {
	var reset ClockReset
	err := s.loop.RunTask(ctx, func(t *apply.Turn) (err error) {
		reset, err = t.ResetClock()
		return err
	})
	if err != nil { // the task may still be running
		return ClockReset{}, err
	}
	return reset, nil
}

// Recanted describes the writes that RecantAhead has taken back.
type Recanted = apply.Ahead

// RecantAhead follows ResetClock. It takes back the writes of this agent that are dated in the future, on all hosts: once due, they would
// replace everything that was written in between.
//
// If this host's clock is behind, those are good writes. So it fails with ErrClock while the clock is in doubt. Confirmed says that a
// peer has the same time, which outweighs what the store suggests.
func (s *Store) RecantAhead(ctx context.Context, confirmed bool) (Recanted, error) {
	ahead, err := s.loop.FindAhead()
	if err != nil || len(ahead.Sample) == 0 {
		return Recanted{}, err
	}
	if ahead.Behind && !confirmed {
		return Recanted{}, fmt.Errorf("%w: this host's clock may be behind, and no connected peer has the same time", ErrClock)
	}
	return ahead, s.compactor.Recant(ctx)
}

// ConfirmClock says that a peer has the time of this host's clock. Agent time is set back to it if only registrations are dated later.
func (s *Store) ConfirmClock(ctx context.Context) error {
	if !s.loop.AwaitsConfirmation() {
		return nil
	}
	return s.loop.RunTask(ctx, func(t *apply.Turn) error { return t.JudgeClock(true) })
}

// RecantRegistrations is RecantAhead for a confirmed agent time, if registrations are all that it would take back. Other writes need an
// operator, who has to repeat them. First it calls before with the paths, where older versions count again.
//
// It reads rows only once after each start and each step of the clock.
func (s *Store) RecantRegistrations(ctx context.Context, before func(paths []string) error) error {
	jumps := s.clock.Jumps()
	if s.recantedAt.Load() == jumps {
		return nil
	}
	var ahead Recanted
	may, err := s.loop.EndsAhead()
	if err == nil && may {
		ahead, err = s.loop.FindAhead()
	}
	if err != nil {
		return err
	}
	if len(ahead.Registered) > 0 && !ahead.Ordinary {
		if err := before(slices.Sorted(maps.Keys(ahead.Registered))); err != nil {
			return err
		}
		if err := s.compactor.Recant(ctx); err != nil {
			return err
		}
		s.log.Info("withdrew the registrations that were written while the clock was ahead", "paths", len(ahead.Registered))
	}
	s.recantedAt.Store(jumps)
	return nil
}

// ClockAhead returns by how much agent time is ahead of this host's clock, and, if writes are refused because of that,
// the reason.
func (s *Store) ClockAhead() (ahead time.Duration, refusal string) {
	s.loop.Wake() // the clock may have been set
	return s.loop.ClockAhead()
}

// RefuseWrites makes local writes fail with an error that wraps ErrClock, until it is called with an empty reason. A
// wrong clock would date writes before, or far after, those of all others.
func (s *Store) RefuseWrites(reason string) { s.loop.RefuseWrites(reason) }

// AgentTime returns the time by which values expire. Writes are dated with it, or with its peak after the clock was set back.
func (s *Store) AgentTime() time.Time { return s.clock.Time() }

// AtWork returns how long the oldest unfinished step that may wait for the disk has taken so far, 0 if there is none.
func (s *Store) AtWork() time.Duration { return s.clock.AtWork() }
