package apply

import (
	"slices"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Expired renewals leave the history early; view.Thin says which. That takes all slots of a path, so a long one waits for its review.

// readInVain is how many entries a review reads from segments although they have not expired. A busy path may have gigabytes of them.
const readInVain = 32

// Review has a path judged with all its slots, and finds out which of its entries in segments have expired.
func (t *Turn) Review(key record.Tag) error {
	p, err := t.path(key, true)
	if err != nil {
		return err
	}
	p.dirty, p.reviewed = true, true
	inVain := 0
	for _, s := range slices.Backward(p.slots) {
		if s.Known || !s.Has() || inVain == readInVain {
			continue
		}
		if err := t.load(s); err != nil {
			return err
		}
		if !s.Over(t.now) {
			inVain++
		}
	}
	return nil
}

// thinRuns drops the expired renewals of a path that is reviewed. For any other path it asks for a review, if there may be some.
func (t *Turn) thinRuns(p *pathState) error {
	verdict := &p.result
	if !p.reviewed {
		if i := slices.IndexFunc(p.slots, (*view.Slot).HasTTL); i >= 0 && t.isLong(p) {
			verdict.Release = append(verdict.Release, max(int64(p.slots[i].Expires), t.now+1))
		}
		return nil
	}
	thinning := view.Thin(p.slots, verdict.History, t.rules())
	verdict.Release = append(verdict.Release, thinning.Release...)
	if len(thinning.Drops) > 0 {
		if err := t.listHidden(p); err != nil {
			return err
		}
	}
	for _, s := range thinning.Drops {
		if err := t.dropEntry(s); err != nil {
			return err
		}
	}
	for _, s := range thinning.Stubs {
		if err := t.expire(s); err != nil {
			return err
		}
	}
	return nil
}
