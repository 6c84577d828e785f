package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"syncagent/sync/mirror/internal/plan"
)

// This file has Once and Preview with waves. step/once.go chooses their files.

// onceFollowsOthers reports whether Once takes only what other hosts have passed.
func (o *Options) onceFollowsOthers() bool {
	return len(o.Waves) > 0 && o.Mode != ModePush && o.Running != nil && o.WarnOnce != nil
}

// awaitOthers lets the source catch up before Once lists it. Otherwise it could show a bad value that other hosts have long replaced.
func (o *Options) awaitOthers(ctx context.Context) error {
	if !o.onceFollowsOthers() || o.Await == nil {
		return nil
	}
	return o.Await(ctx)
}

// followOthers replaces the files of the last list by those that other hosts run.
func (s *session) followOthers(ctx context.Context) error {
	if !s.o.onceFollowsOthers() {
		return nil
	}
	return s.stepper.FollowOthers(ctx)
}

// tellChoice warns if the directory is not what both the source shows and other hosts run. It is an error if that leaves it empty,
// or if the next run could not ask them either.
func (s *session) tellChoice() error {
	choice := s.stepper.Standing().Choice
	if errors.Is(choice.Unsure, ErrMayNotAsk) {
		return choice.Unsure
	}
	if choice.Keeps && s.j.FileCount() == 0 {
		return fmt.Errorf("mirror %s: %w: %s", s.o.title(), ErrNoGoodFiles, choice.Why)
	}
	if warning := choice.Warning(); warning != "" {
		s.o.WarnOnce(warning)
	}
	return nil
}

// withholdEdits has the local changes fail that would overwrite a version which the session leaves out.
func (s *session) withholdEdits(p *plan.Plan) {
	choice := s.stepper.Standing().Choice
	for _, list := range []*[]plan.Item{&p.Push, &p.Conflict, &p.Delete} {
		*list = slices.DeleteFunc(*list, func(i plan.Item) bool {
			omitted := choice.Omits(s.o.absolute(i.Path))
			if omitted {
				s.todo.setFailing(i.Path, "it was changed here, and the store has a later change that the waves have not passed")
			}
			return omitted
		})
	}
}
