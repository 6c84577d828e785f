package step

import "slices"

// Overtaken is a step that went back without a verdict, because a later change had come.
type Overtaken struct {
	isChange bool // else it was exempt, and its next attempt waits for no turn
	values   []Planned
}

// Overtaken returns the step that is under way, after its rollback.
func (s *Stepper) Overtaken() Overtaken {
	return Overtaken{isChange: s.step.change != "", values: s.changedValues(s.step.items)}
}

// WaitsWith reports whether a change waits for its turn that has each value of an overtaken one, or a later write at its path. It is
// false after one of them was revoked, or if the change is refused or stopped. An exempt step waits only while its expiries are put off.
func (s *Stepper) WaitsWith(o Overtaken) bool {
	pending := s.now.Pending
	waits := s.tried.expiriesWait
	if o.isChange {
		waits = len(pending.Waiting()) > 0 && !pending.Decision.Held
	}
	return waits && s.Supersedes(o)
}

// Supersedes reports whether the source has each value of an overtaken step, or a later write at its path.
func (s *Stepper) Supersedes(o Overtaken) bool {
	var inText Values
	if s.o.Composer != nil {
		inText = ParseValues(s.desired(s.o.File).MadeOf)
	}
	return !slices.ContainsFunc(o.values, func(tried Planned) bool {
		now := inText[tried.Path]
		if s.o.Composer == nil {
			now = s.desired(s.relative(tried.Path)).Version
		}
		return now == tried.Had || (!now.IsZero() && now.Compare(tried.Version) < 0)
	})
}
