package step

import (
	"context"

	"syncagent/sync/mirror/internal/plan"
)

// The mirror may find that its last good files must not return to an emptied directory. The journal then keeps that state for a later
// session, and records no refusal, which would stop other hosts.

// draft is a Directory whose pins change nothing.
type draft struct {
	Directory
	pins map[string]plan.Desired
}

func (d draft) Pin(path string, to plan.Desired) { d.pins[path] = to }

// LastGoodFiles returns the writes that refill an empty directory with the last good state, and whether they differ from DesiredFiles.
// They do not if the source lacks a part of that state.
func (s *Stepper) LastGoodFiles(ctx context.Context) (writes []plan.Item, differ bool, err error) {
	pins := map[string]plan.Desired{}
	o := s.o
	o.Dir = draft{o.Dir, pins}
	if err := New(o).pinOwn(ctx, false); err != nil {
		return nil, false, err
	}
	for _, i := range s.DesiredFiles() {
		if _, pinned := pins[i.Path]; !pinned {
			writes = append(writes, i)
		}
	}
	for path, d := range pins {
		if !d.Version.IsZero() {
			writes = append(writes, plan.Item{Path: path, Desired: d, HasDesired: true})
		}
	}
	return writes, len(pins) > 0, nil
}

// DesiredFiles returns the writes that fill an empty directory with the state of the source.
func (s *Stepper) DesiredFiles() (writes []plan.Item) {
	for _, path := range s.o.Dir.DesiredPaths() {
		if d, ok := s.o.Dir.Desired(path); ok {
			writes = append(writes, plan.Item{Path: path, Desired: d, HasDesired: true})
		}
	}
	return writes
}

// SkipRefill takes the place of BeginFill. Until the directory is filled, LeaveOut or AdvanceInTurn take that of Advance.
func (s *Stepper) SkipRefill() { s.skipsRefill = true }

// LeaveOut has all writes of a plan fail. No change waits or is refused, so the waves pass over this host. A refusal from before
// the loss ends when the source moves on, or it would count for every later change.
func (s *Stepper) LeaveOut(p plan.Plan, why string) error {
	for _, i := range p.Changes() {
		s.o.Dir.Fail(i.Path, why)
	}
	s.tried.stopped = true
	s.now = Standing{}
	s.o.Gate.clear()
	s.publishAside(nil, nil)
	if _, stands := s.recordedRefusal(step{items: s.DesiredFiles()}); stands {
		return nil
	}
	return s.clearRefusals()
}

// AdvanceInTurn takes all of the source as a change.
func (s *Stepper) AdvanceInTurn(ctx context.Context, p plan.Plan) (more bool, err error) {
	s.holdFill("the check fails with its last good files")
	return s.Advance(ctx, p)
}
