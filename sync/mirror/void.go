package mirror

import (
	"context"
	"fmt"
	"maps"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/step"
)

// A mirror removes an expired or revoked file whatever its commands say. A template cannot do that with a value: the text without it may
// be refused, or there may be none. So its alarm says that the value is still in force.

// KeepsVoid is in the error of a mirror with Status.KeepsVoid.
const KeepsVoid = "the file still has an expired or revoked value"

// describeVoid names the expired and revoked values in a composed file that is stuck at an earlier text; empty: there are none.
func (s *session) describeVoid(ctx context.Context) (string, error) {
	if void := s.outage.keptVoid(); void != nil && s.outage.isBlind() {
		return void.Error(), nil
	}
	b, based := s.j.Base(s.o.File)
	next := s.desired.Files[s.o.File]
	_, failing := s.todo.failure(s.o.File)
	stuck := failing || s.stepper.Standing().Pending.Decision.Held
	if s.kind.composer == nil || !based || !stuck || b.Version == next.Version {
		return "", nil
	}
	had, now := step.ParseValues(b.MadeOf), step.ParseValues(next.MadeOf)
	if s.kind.renderer != nil && next.MadeOf == "" { // it knows its values even without TrackValues
		had = maps.Clone(s.kind.renderer.LastValues())
	}
	gone := had.Shown()
	maps.DeleteFunc(gone, func(path string, v record.Version) bool { return now[path] == v })
	if len(gone) == 0 {
		return "", nil
	}
	causes, err := s.kind.composer.Explain(ctx, gone)
	if err != nil {
		return "", fmt.Errorf("ask why values have changed: %w", err)
	}
	var void []string
	for path := range gone {
		if causes[path] == Expired || causes[path] == Revoked {
			void = append(void, path)
			had[path] = record.Version{}
		}
	}
	if len(void) == 0 {
		return "", nil
	}
	without, ok, err := s.kind.composer.Compose(ctx, had)
	switch {
	case err != nil:
		return "", err
	case ok && without.Version == b.Version: // the template has read them, but left them out
		return "", nil
	}
	return KeepsVoid + ": " + nameFirst(void), nil
}
