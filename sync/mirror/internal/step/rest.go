package step

import (
	"slices"
	"time"

	"syncagent/sync/mirror/internal/plan"
)

// Rest is the work that a command may delay, although the source reports no further change.
type Rest struct {
	Steps      bool      // the plan has parts that get a step of their own, at least if the one under way is refused
	Delayed    bool      // a change waits for a large value, for some seconds at most
	Superseded bool      // the last good state has versions that the source does not show, so it reports no revocation of them
	Expiry     time.Time // when the first of those expires; zero: never
}

// Rest returns what is left beside the step that is under way, or after the last one.
func (s *Stepper) Rest() Rest {
	r := s.rest
	r.Delayed = s.delay == BriefDelay && len(s.now.Delayed) > 0
	r.Superseded = len(s.now.Pending.Files)+len(s.o.Gate.SetAside())+len(s.now.Delayed) > 0 || s.o.Journal.Summary().Refuses()
	r.expect(s.now.NextExpiry)
	return r
}

func (r *Rest) expect(expiry time.Time) {
	if !expiry.IsZero() && (r.Expiry.IsZero() || expiry.Before(r.Expiry)) {
		r.Expiry = expiry
	}
}

// noteRest takes in the plan whose step is next, until the returned function is called.
func (s *Stepper) noteRest(all *parts) (end func()) {
	for _, i := range slices.Concat(all.change, all.exempt, all.asideItems) {
		if i.Base.Expires.After(s.plannedAt) {
			s.rest.expect(i.Base.Expires)
		}
	}
	// The undo of an edit that stays is in every plan.
	duties := slices.DeleteFunc(slices.Concat(all.duties, all.lastGood), func(i plan.Item) bool { return !i.RemoteChange() })
	kinds := 0
	for _, items := range []int{len(all.change), len(all.exempt), len(all.aside), len(duties)} {
		kinds += min(items, 1)
	}
	undivided := s.o.Composer != nil && !s.mayStayBehind() // a text is divided only after its refusal
	s.rest.Steps = kinds > 1 || (undivided && slices.ContainsFunc(all.change, dropsAndAdds))
	return func() { s.rest = Rest{} }
}

// dropsAndAdds reports whether the next text of a composed file loses one value, and gains or changes another.
func dropsAndAdds(i plan.Item) bool {
	had, next := ParseValues(i.Base.MadeOf), ParseValues(i.Desired.MadeOf)
	return had.hasNewer(next) && next.hasNewer(had)
}

// hasNewer reports whether v has a value that the other lacks, or has in an older version.
func (v Values) hasNewer(other Values) bool {
	for path, version := range v.Shown() {
		if version.Compare(other[path]) > 0 {
			return true
		}
	}
	return false
}
