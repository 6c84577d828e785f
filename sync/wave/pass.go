package wave

import (
	"slices"
	"time"
)

// A pass saves the question to the host that has signed it, and does nothing else. Hosts are still counted from the front, so the pass of
// a host far back opens a change no more than its answer would.

// Pass is the signed word of a host that it has run the whole change for the hold, with the tests of this one.
type Pass struct {
	Host  ID
	Hosts int       // as in Answer
	At    time.Time // when it said so
}

// SetPasses replaces the passes of the change, which the caller has verified and found recent. It also names the hosts that have announced
// a refusal, whose passes do not count. Call it before Look, and at the end of ask.
func (t *Turn) SetPasses(passes []Pass, stoppedBy []ID) {
	t.passes, t.stoppedBy = make(map[ID]Pass, len(passes)), stoppedBy
	for _, p := range passes {
		if !slices.Contains(stoppedBy, p.Host) {
			t.passes[p.Host] = p
		}
	}
}

// isVouched reports whether the pass of a host stands for its answer. Whatever else this host knows of it weighs more, unless that is only
// an older answer from before the end of its hold.
func (t *Turn) isVouched(h *host) bool {
	pass, has := t.passes[h.id]
	switch {
	case !has, !h.member, h.away, h.lost, h.refusal.Refused:
		return false
	case h.at.IsZero():
		return true
	}
	wasUnfinished := h.answer.Kind == Waits || h.answer.Kind == Tries || (h.answer.Kind == Healthy && h.held() < t.hold)
	return wasUnfinished && h.at.Before(pass.At)
}

// provenWindow returns the first hosts up to the one whose pass opens the last step; none if passes do not get that far.
//
// It leaves out the hosts that the roll lacks, or every host of the last step would search for each one that is off. Anybody can make up
// a roll, so at least half of the first hosts must have a pass. A host that has announced a refusal counts if a walk might come to it.
func (t *Turn) provenWindow() (window []*host) {
	if len(t.passes) == 0 {
		return nil
	}
	order := t.sorted()
	vouched, census := 0, 0
	for i, h := range order {
		_, listed := slices.BinarySearch(t.roll, h.id.short())
		stopped := slices.Contains(t.stoppedBy, h.id)
		isAbsent := len(t.roll) > 0 && !listed && !h.told && !h.lost && !stopped
		if !isAbsent || t.isVouched(h) {
			window = append(window, h)
		}
		pass, has := t.passes[h.id]
		if !has {
			continue
		}
		vouched, census = vouched+1, max(census, pass.Hosts)
		step, _ := t.steps.current(vouched, max(census, len(window)+1))
		if !t.steps.open(step) {
			continue
		}
		end := i + 1
		if end > 2*vouched {
			return nil
		}
		for _, later := range order[end:min(len(order), end+max(firstBatch, end/2))] {
			if slices.Contains(t.stoppedBy, later.id) {
				window = append(window, later)
			}
		}
		return window
	}
	return nil
}
