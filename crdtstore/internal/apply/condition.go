package apply

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// UnknownError says that this agent cannot tell what a path holds.
type UnknownError struct {
	Path   string
	Reason view.Reason
}

func (e *UnknownError) Error() string {
	return fmt.Sprintf("cannot tell what %s holds: %s", e.Path, e.Reason)
}

// flightTime is for how long a mirror takes a version that has not arrived for an ordinary conflict, which its watch is about to report.
const flightTime = 5 * time.Second

// precondition checks the conditions of an operation. They never pass because a version is hidden from this agent, or has not arrived.
func (t *Turn) precondition(op *Op, p *pathState, r *view.Rules) error {
	unsynced := t.loop.FirstSync.Pending()
	if unsynced && op.Mirrored {
		return &UnknownError{Path: op.Path, Reason: view.NotSynced}
	}
	unconditional, mirrorDeletes := op.IfVersion == nil && !op.MustExist, op.Mirrored && op.Delete
	if unconditional && !mirrorDeletes {
		return nil
	}
	shown, err := t.pick(p, func(slots []*view.Slot) *view.Slot { return view.Resolve(slots, r).Shown })
	if err != nil {
		return err
	}
	rules := *r
	rules.Unsynced = unsynced
	rules.Unobtainable = t.loop.Unobtainable(t.policy)
	latest, err := t.pick(p, func(slots []*view.Slot) *view.Slot { return view.Latest(slots, &rules) })
	if err != nil {
		return err
	}
	shownValue, err := t.versionOfValue(shown)
	if err != nil {
		return err
	}
	why := rules.WhyNotShown(latest)
	if why == view.NotSynced {
		return &UnknownError{Path: op.Path, Reason: why}
	}
	if why == view.NotReadable && mirrorDeletes && !latest.Holds() { // another host has written since, and a mirror deletes only what it has seen
		return &UnknownError{Path: op.Path, Reason: why}
	}
	if unconditional || why == view.Known || why == view.NotReadable && op.Mirrored {
		return op.check(shownValue)
	}
	if why == view.NotReadable && latest.Holds() {
		latestValue, err := t.versionOfValue(latest)
		if err != nil {
			return err
		}
		if latest.Own || latestValue.IsZero() { // this agent wrote the value, or has kept the delete
			return op.check(latestValue)
		}
	}
	namesVersion := op.IfVersion != nil && !op.IfVersion.IsZero()
	inFlight := t.now-latest.Version.HLC.Milli() < flightTime.Milliseconds()
	switch {
	case !namesVersion && !shownValue.IsZero(): // an older value is here: a delete has work to do, and the path is not free
		return op.check(shownValue)
	case op.Delete && op.IfVersion == nil && why == view.NotArrived && latest.Lacking && t.loop.full != notFull: // its chunks will not come
		return nil
	case op.Mirrored && inFlight, !op.Mirrored && namesVersion && !op.IfVersion.Matches(latest.Version):
		return fmt.Errorf("%s: %w: it has another version, and %s", op.Path, ErrPrecondition, why)
	}
	return &UnknownError{Path: op.Path, Reason: why}
}

// versionOfValue returns the version of a held slot, or zero if the slot is nil, a delete, or has expired.
func (t *Turn) versionOfValue(s *view.Slot) (none record.Version, err error) {
	if s == nil {
		return none, nil
	}
	if err := t.load(s); err != nil || !s.Visible(t.now) {
		return none, err
	}
	return s.Version, nil
}

// check judges the conditions by the version of the path's value, which is zero if it has none.
func (op *Op) check(have record.Version) error {
	if op.MustExist && have.IsZero() {
		return fmt.Errorf("%s: %w", op.Path, ErrNotFound)
	}
	if op.IfVersion != nil && !op.IfVersion.Matches(have) {
		return fmt.Errorf("%s: %w: it has another version on this agent", op.Path, ErrPrecondition)
	}
	return nil
}

// Unobtainable returns the function for view.Rules.Unobtainable.
func (l *Loop) Unobtainable(policy *acl.Policy) func(*view.Slot) bool {
	others := sync.OnceValue(func() []record.PublicKey {
		return slices.DeleteFunc(policy.Members(), func(k record.PublicKey) bool { return k == l.Self })
	})
	return func(s *view.Slot) bool { return l.Wants.Unobtainable(s.PathKey(), s.Version, others) }
}
