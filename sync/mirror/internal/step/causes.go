package step

import (
	"context"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// Cause says why the source does not show a version. The numbers are those of mirror.Absence, whose comments say what they mean.
type Cause uint8

// The causes.
const (
	Late      = Cause(plan.Late)
	Withdrawn = Cause(plan.Withdrawn)
	Confirmed = Cause(plan.Never) + 1
	Expired   = Confirmed + 1
	Revoked   = Confirmed + 2
	Rollout   = Confirmed + 3
	TakenBack = Confirmed + 4
	Accepted  = Confirmed + 5
)

// void reports whether the version must not stay on any disk.
func (c Cause) void() bool { return c == Expired || c == Revoked }

// Explain tells an item what FindCauses has found about it. The item has its Desired and its Base.
func (s *Stepper) Explain(i *plan.Item) {
	c := s.causes[i.Path]
	i.Absence, i.Confirmed = plan.Gone, c == Confirmed || c == TakenBack || c == Accepted
	if c < Confirmed {
		i.Absence = plan.Absence(c)
	}
	i.Expired = !i.HasDesired && c == Expired
	i.Expires = i.Expired || !i.HasDesired && !i.Base.Expires.IsZero()
}

// FindCauses asks, before a plan, why the source does not show the versions that these paths have. Usually that matters only if a
// file would go, or return to an earlier version.
func (s *Stepper) FindCauses(ctx context.Context, paths []string) error {
	if err := s.forgetRollouts(ctx); err != nil {
		return err
	}
	all, versions := s.mayStayBehind() && !s.fills, map[string]record.Version{}
	var overdue []string
	for _, path := range paths {
		b, based := s.Journal.Base(path)
		w, wanted := s.Dir.Desired(path)
		if based && (!wanted || b.Adopted() || w.Version.Compare(b.Version) < 0) || all && wanted && w.Version != b.Version {
			versions[s.absolute(path)] = b.Version
			if s.Direction != plan.Push && !b.Expires.IsZero() && !b.Expires.After(time.Now()) {
				overdue = append(overdue, path)
			}
		}
	}
	absences, err := s.Dir.Causes(ctx, versions)
	if err == nil && s.Composer == nil {
		err = s.noteRollouts(ctx, absences)
	}
	causes := make(map[string]Cause, len(absences))
	for path, why := range absences {
		causes[s.relative(path)] = why
	}
	for _, path := range overdue { // the source may have dropped the version, or may not tell this host about it
		if causes[path] < Confirmed {
			causes[path] = Expired
		}
	}
	s.causes = causes
	return err
}

// Learn records when files expire and what they are made of, where their bases lack that. Journals of earlier releases have neither,
// and the values of a template can change while its text does not.
func (s *Stepper) Learn(inSync []string) error {
	var n journal.Record
	for _, path := range inSync {
		b, based := s.Journal.Base(path)
		w, wanted := s.Dir.Desired(path)
		if based && wanted && w.Version == b.Version && (w.Expires.UnixMilli() != b.Expires.UnixMilli() || w.MadeOf != b.MadeOf) {
			b.Expires, b.MadeOf = w.Expires, w.MadeOf
			n.Base = append(n.Base, journal.NewFile(path, "", b))
		}
	}
	if len(n.Base) == 0 {
		return nil
	}
	return s.Journal.Append(n)
}
