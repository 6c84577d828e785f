package mirror

import (
	"context"
	"fmt"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/journal"
)

// findCauses asks why the source does not show the versions that files have, and returns the answers by relative path. Usually that
// matters only if a file would go, or return to an earlier version.
func (sp *stepper) findCauses(ctx context.Context, paths []string) (map[string]Absence, error) {
	s := sp.s
	all, versions := sp.mayStayBehind() && !s.filler.fills, map[string]record.Version{}
	var overdue []string
	for _, path := range paths {
		b, based := s.j.Base(path)
		w, wanted := s.desired.at(path)
		if based && (!wanted || b.Adopted() || w.Version.Compare(b.Version) < 0) || all && wanted && w.Version != b.Version {
			versions[s.desired.absolute(path)] = b.Version
			if s.m.o.Mode != ModePush && !b.Expires.IsZero() && !b.Expires.After(time.Now()) {
				overdue = append(overdue, path)
			}
		}
	}
	absences, err := sp.ask(ctx, versions)
	causes := make(map[string]Absence, len(absences))
	for path, why := range absences {
		causes[s.desired.relative(path)] = why
	}
	for _, path := range overdue { // the source may have dropped the version, or may not tell this host about it
		if causes[path] < Confirmed {
			causes[path] = Expired
		}
	}
	return causes, err
}

// ask is Source.Absences.
func (sp *stepper) ask(ctx context.Context, versions map[string]record.Version) (map[string]Absence, error) {
	if len(versions) == 0 {
		return nil, nil //nolint:nilnil // there is nothing to say
	}
	absences, err := sp.s.m.src.Absences(ctx, versions)
	if err != nil {
		return nil, fmt.Errorf("ask for what is gone below %s: %w", sp.s.m.o.Prefix, err)
	}
	return absences, nil
}

// learn records when files expire and what they are made of, where their bases lack that. Journals of earlier releases have neither,
// and the values of a template can change while its text does not.
func (sp *stepper) learn(inSync []string) error {
	s := sp.s
	var n journal.Record
	for _, path := range inSync {
		b, based := s.j.Base(path)
		w, wanted := s.desired.at(path)
		if based && wanted && w.Version == b.Version && (w.Expires.UnixMilli() != b.Expires.UnixMilli() || w.MadeOf != b.MadeOf) {
			b.Expires, b.MadeOf = w.Expires, w.MadeOf
			n.Base = append(n.Base, journal.NewFile(path, "", b))
		}
	}
	if len(n.Base) == 0 {
		return nil
	}
	return s.j.Append(n)
}
