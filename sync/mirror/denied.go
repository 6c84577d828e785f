package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// When a host loses the right to read, the store in its agent simply shows less, and the files stay until somebody confirms their
// removal. The API refuses the whole prefix instead. A mirror that has files takes that for an empty list, so the same rule applies to
// them. It still reports the refusal as its failure.

// deniedPoll is how often a mirror asks whether it may read again. The source refuses a watch, too.
const deniedPoll = 2 * time.Second

// denial is the refusal that a session has taken for an empty list. Only the list at its start sets it.
type denial struct {
	err error // nil: the source has answered
}

// takesForEmpty reports whether the session continues after a list has failed. A single run, a mirror without files and new settings
// must fail.
func (s *session) takesForEmpty(err error) bool {
	composed := s.kind.composer != nil // it reads its values by the same rule
	hasFiles := s.j.FileCount() > 0 && s.j.Summary().Header.Prefix == s.o.Prefix && s.o.Mode != ModePush
	return errors.Is(err, ErrDenied) && hasFiles && !composed && !s.once && !s.settings.undecided()
}

// checkStillDenied returns ErrReset if the prefix can be listed again. Values that are back would otherwise look deleted.
func (at *site) checkStillDenied(ctx context.Context) error {
	if at.denial.err == nil {
		return nil
	}
	_, err := at.src.List(ctx, at.o.Prefix, func(File) error { return ErrReset })
	switch {
	case errors.Is(err, ErrDenied):
		return nil
	case err == nil:
		return ErrReset
	}
	return err
}

// watch is Source.Watch for the session.
func (s *session) watch(ctx context.Context, cursor string) error {
	if s.denial.err == nil {
		return s.src.Watch(ctx, s.o.Prefix, cursor, s.arrivals.receive)
	}
	err := s.arrivals.receive(Change{})
	for err == nil && pause.For(ctx, deniedPoll) {
		err = s.checkStillDenied(ctx)
	}
	return errors.Join(err, ctx.Err())
}

// holdUncomposable holds the removal of a file that cannot be rendered without values that the host may no longer read, or removes it
// if somebody has confirmed that. No command can refuse it: nothing else could take the values off the disk.
func (s *session) holdUncomposable(confirmed layout.Set) error {
	if s.kind.renderer == nil {
		return nil
	}
	i := plan.Item{Path: s.o.File}
	i.Base, i.HasBase = s.j.Base(i.Path)
	stuck, agreed := i.HasBase && s.kind.renderer.NeedsWithdrawn(), confirmed[i.Path]
	s.board.endConfirmations(confirmed, func(string) bool { return false }) // it must not count for a later text
	delete(confirmed, i.Path)
	s.todo.noteUncomposable("")
	if !stuck {
		return nil
	}
	if !agreed {
		s.todo.noteUncomposable(i.Path)
		return nil
	}
	if err := s.dir.observe(&i); err != nil {
		return fmt.Errorf("remove %s: %w", s.o.title(), err)
	}
	if err := s.loader.oweWithoutTrial(plan.Plan{Remove: []plan.Item{i}}, nil); err != nil {
		return err
	}
	defer s.todo.mark(i.Path) // for the reason why it has no file
	return s.placer.removeFiles([]plan.Item{i}, nil)
}
