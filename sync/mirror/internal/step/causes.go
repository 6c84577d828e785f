package step

import (
	"context"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// Cause says why the source does not show a version. It is mirror.Absence, whose constants say what the causes mean.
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
	Renewed   = Confirmed + 6
	Missed    = Confirmed + 7
)

// Lifetime says how a version ends. The zero value of a field is none, or not known.
type Lifetime struct {
	Expires time.Time // with all its renewals
	// RenewedAs is the version that the path shows, if that has a TTL and the bytes and mode of this one. The source could not keep
	// the earlier version for it: the path had other bytes in between, or none. For a file that still has that, it is a renewal.
	RenewedAs record.Version
	Deleted   record.Version // the delete that the path shows
	Extends   bool           // the path shows this version, which has replaced an unexpired one with any bytes, and expires later
}

// void reports whether the version must not stay on any disk.
func (c Cause) void() bool { return c == Expired || c == Revoked }

// takesBack reports whether the version is to leave its file at once.
func (c Cause) takesBack() bool { return c.void() || c == TakenBack }

// WhyForced returns why no command could keep a file that the step under way removes; empty if one could.
func (s *Stepper) WhyForced(i plan.Item) string {
	switch why := s.causes[i.Path]; {
	case why == Expired:
		return "its value has expired"
	case why == Revoked:
		return "its author was revoked, or may no longer write it"
	case why == TakenBack:
		return "its rollout was taken back"
	case !s.step.forced:
		return ""
	case i.Base.Left != nil:
		return "its change was rolled back"
	}
	return "an operator confirmed the change"
}

// IsVoid reports whether the last plan has found that the version of a file has expired or was revoked.
func (s *Stepper) IsVoid(path string) bool { return s.causes[path].void() }

// Explain tells an item what FindCauses has found about it. The item has its Desired and its Base.
func (s *Stepper) Explain(i *plan.Item) {
	c := s.causes[i.Path]
	i.Absence, i.Confirmed = plan.Gone, c == Confirmed || c == TakenBack || c == Accepted
	if c < Confirmed {
		i.Absence = plan.Absence(c)
	}
	i.Expired = !i.HasDesired && c == Expired
	i.Revoked = !i.HasDesired && c == Revoked
	i.AlsoDeleted = i.Revoked && s.voidEnds[s.absolute(i.Path)].Deleted.Compare(i.Base.Version) > 0
	i.Expires = i.Expired || !i.HasDesired && !i.Base.Expires.IsZero()
}

// FindCauses asks, before a plan, why the source does not show the versions that these paths have. Usually that matters only if a
// file would go, or return to an earlier version.
func (s *Stepper) FindCauses(ctx context.Context, paths []string) error {
	s.plannedAt = time.Now()
	if err := s.forgetRollouts(ctx); err != nil {
		return err
	}
	all := s.mayStayBehind() && !s.fills
	versions, ending := map[string]record.Version{}, map[string]record.Version{}
	for _, path := range paths {
		b, based := s.o.Journal.Base(path)
		w, wanted := s.o.Dir.Desired(path)
		goesBack := based && (!wanted || b.Adopted() || w.Version.Compare(b.Version) < 0)
		changes := wanted && w.Version != b.Version
		if !goesBack && !(all && changes) {
			continue
		}
		versions[s.absolute(path)] = b.Version
		expires := s.o.Direction != plan.Push && !b.Expires.IsZero()
		if expires || (all && !wanted) {
			ending[s.absolute(path)] = b.Version
		}
	}
	var err error
	s.lifetimes, err = s.o.Dir.Lifetimes(ctx, ending)
	if err != nil {
		return err
	}
	absences, err := s.o.Dir.Causes(ctx, versions)
	if err == nil {
		err = s.decideFound(ctx, absences)
	}
	if err == nil && s.o.Composer == nil {
		err = s.noteRollouts(ctx, absences)
	}
	if err == nil {
		err = s.findVoidEnds(ctx, versions, absences)
	}
	causes := make(map[string]Cause, len(absences))
	for path, why := range absences {
		causes[s.relative(path)] = why
	}
	for _, path := range s.overdue(ending) { // the source may have dropped the version, or may not tell this host about it
		if causes[path] < Confirmed || causes[path] == Missed {
			causes[path] = Expired
		}
	}
	s.causes = causes
	return err
}

// findVoidEnds asks which revoked versions have a delete. That must follow the question for the causes: an earlier answer could name
// a delete that the same revocation has voided.
func (s *Stepper) findVoidEnds(ctx context.Context, versions map[string]record.Version, absences map[string]Cause) (err error) {
	revoked := map[string]record.Version{}
	for path, why := range absences {
		if why == Revoked {
			revoked[path] = versions[path]
		}
	}
	s.voidEnds, err = s.o.Dir.Lifetimes(ctx, revoked)
	return err
}

// syncGrace is how long a mirror that keeps running gives its agent to sync. Other hosts may have written while that was off.
const syncGrace = 5 * time.Second

// decideFound replaces Late, for files from before the first run, by what the source has now. A host that is cut off would
// otherwise never publish them. The source still refuses to write over a value that is on its way.
func (s *Stepper) decideFound(ctx context.Context, absences map[string]Cause) error {
	if !s.o.Once && time.Since(s.began) < syncGrace {
		return nil
	}
	asked := map[string]record.Version{}
	for path, why := range absences {
		b, _ := s.o.Journal.Base(s.relative(path))
		if why == Late && b.Adopted() && !b.Found.IsZero() {
			asked[path] = record.Version{HLC: 1} // any write or delete is later
		}
	}
	causes, err := s.o.Dir.Causes(ctx, asked)
	if err != nil {
		return err
	}
	for path := range asked {
		absences[path] = causes[path]
		if causes[path] == Late {
			absences[path] = Cause(plan.Never)
		}
	}
	return nil
}

// overdue returns the relative paths of those files whose time is over. The journal may lack their last renewals.
func (s *Stepper) overdue(files map[string]record.Version) (paths []string) {
	for abs, v := range files {
		path := s.relative(abs)
		b, _ := s.o.Journal.Base(path)
		if b.Expires.IsZero() {
			continue
		}
		if last := s.lifetimes[abs].Expires; last.UnixMilli() > b.Expires.UnixMilli() { // the journal has milliseconds
			b.Expires = last
			s.o.Journal.Renew(path, v, last)
		}
		if !b.Expires.After(time.Now()) {
			paths = append(paths, path)
		}
	}
	return paths
}

// expectExpiry has the next pass come when a value in the last good state expires, also if it has done so since the plan.
func (s *Stepper) expectExpiry(at time.Time) {
	if at.After(s.plannedAt) && (s.now.NextExpiry.IsZero() || at.Before(s.now.NextExpiry)) {
		s.now.NextExpiry = at
	}
}

// Learn records when files expire and what they are made of, where their bases lack that. Journals of earlier releases have neither,
// and the values of a template can change while its text does not.
func (s *Stepper) Learn(inSync []string) error {
	var n journal.Record
	for _, path := range inSync {
		b, based := s.o.Journal.Base(path)
		w, wanted := s.o.Dir.Desired(path)
		if based && wanted && w.Version == b.Version && (w.Expires.UnixMilli() != b.Expires.UnixMilli() || w.MadeOf != b.MadeOf) {
			b.Expires, b.MadeOf = w.Expires, w.MadeOf
			n.Base = append(n.Base, journal.NewFile(path, "", b))
		}
	}
	if len(n.Base) == 0 {
		return nil
	}
	return s.o.Journal.Append(n)
}
