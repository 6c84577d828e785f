package step

import (
	"context"
	"slices"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// While a large value is on its way, the source may show half of a deploy. The directory then stays at its last good state, as it does
// behind a change that waits for its turn. Rollouts and removals that were confirmed for all hosts wait too, since they may be that half.
// The successors of expiring files do not: see delay_successors.go.

// Delay says whether the changes of the source wait for a large value.
type Delay uint8

// The delays.
const (
	NoDelay    Delay = iota
	BriefDelay       // the value is being fetched
	LongDelay        // there is no room for it
)

// MayDelay reports whether the next plan can wait. One that brings back a last good state cannot.
func (s *Stepper) MayDelay() bool {
	return !s.now.Pinned && (s.skipsRefill || s.o.Journal.Summary().Fill != journal.Refill)
}

// SetDelay sets the delay of the next plan.
func (s *Stepper) SetDelay(d Delay) {
	s.delay = d
	s.now.Delayed = nil
	if d == NoDelay {
		s.successors = nil
	}
}

// Stalled reports whether the next plan waits for room.
func (s *Stepper) Stalled() bool { return s.delay == LongDelay }

// DelayRemovals takes the removals out of a delayed plan that it would begin to hold. With the missing files they may not be too many,
// nor the last ones. That does not concern files that were removed here, which the source still has.
func (s *Stepper) DelayRemovals(p *plan.Plan) {
	delay := func(i plan.Item) bool {
		waits := s.delay != NoDelay && !i.HasDesired && !i.Base.Held && !s.causes[i.Path].void()
		if waits {
			s.noteDelayed(i)
		}
		return waits
	}
	p.Held = slices.DeleteFunc(p.Held, delay)
	p.Emptied = slices.DeleteFunc(p.Emptied, delay)
}

func (s *Stepper) noteDelayed(items ...plan.Item) {
	for _, i := range items {
		s.now.Delayed = append(s.now.Delayed, i.Path)
		s.expectExpiry(i.Base.Expires)
	}
}

// waitsThoughExempt reports whether a delay applies to an item that is exempt from waves.
func (s *Stepper) waitsThoughExempt(i plan.Item) bool {
	why := s.causes[i.Path]
	return why != Revoked && why != Renewed && !s.confirmed[i.Path]
}

// delayable returns the items that a delay applies to, unless they go ahead.
func (s *Stepper) delayable(all *parts) []plan.Item {
	exempt, _ := partition(all.exempt, s.waitsThoughExempt)
	return slices.Concat(all.change, all.asideItems, exempt)
}

// delayed returns the items that wait during a delay.
func (s *Stepper) delayed(all *parts) []plan.Item {
	return slices.DeleteFunc(s.delayable(all), all.goesAhead)
}

// delays reports whether a part of a plan has to wait. A change that an operator has confirmed on this host does not.
func (s *Stepper) delays(all *parts, turn Turn) bool {
	if s.delay == NoDelay || (turn.Confirmed && !all.accepted()) {
		return false
	}
	return len(s.delayed(all)) > 0
}

// refusalWhileDelayed returns why a step was refused, if a delay puts off its retry.
func (s *Stepper) refusalWhileDelayed(all *parts, st step) string {
	if !s.delays(all, Turn{}) {
		return ""
	}
	if r, refused := s.recordedRefusal(st); refused {
		return r.Why
	}
	return ""
}

// advanceUnguarded is Advance for a mirror whose changes wait for nothing but large values.
func (s *Stepper) advanceUnguarded(ctx context.Context, p plan.Plan) (more bool, err error) {
	if s.delay != NoDelay {
		all, err := s.divide(ctx, p.Changes())
		if err != nil {
			return false, err
		}
		if s.delays(&all, Turn{}) {
			return s.advanceDelayed(ctx, p, all, Turn{Take: true}, "")
		}
	}
	return false, s.applyStep(ctx, p, step{items: p.Changes()})
}

// advanceDelayed takes the steps that wait for no large value. Refusal says why the change would stay behind anyway.
func (s *Stepper) advanceDelayed(ctx context.Context, p plan.Plan, all parts, turn Turn, refusal string) (more bool, err error) {
	waiting := s.delayed(&all)
	all.exempt, _ = partition(all.exempt, func(i plan.Item) bool { return !s.waitsThoughExempt(i) || all.goesAhead(i) })
	exempt, duties := all.partialSteps(false)
	ahead := s.aheadStep(all, duties, turn)
	aheadRefusal := s.refusalOf(ahead)
	if ahead.forced || (turn.Take && refusal == "" && aheadRefusal == "") {
		if more, err := s.advanceAhead(ctx, p, ahead); more || err != nil {
			return more, err
		}
	}
	if len(exempt.items) > 0 && !s.tried.exempt && s.refusalOf(exempt) == "" {
		return true, s.applyExempt(ctx, p, all, exempt)
	}
	if more, err := s.advanceSuccessorsAside(ctx, p, all, duties); more || err != nil {
		return more, err
	}
	if err := s.applyPart(ctx, p, duties); err != nil {
		return false, err
	}
	s.leaveBehind(all, refusal, exempt)
	s.leaveAhead(all, aheadRefusal)
	s.leaveAside(all.asideItems)
	s.noteDelayed(waiting...)
	s.o.Gate.endTurn(s.delay == LongDelay) // other hosts go on, and may have refused the change when there is room
	return false, nil
}
