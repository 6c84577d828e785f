package source

import (
	"context"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// This file asks the agent what has become of the versions that a mirror or template has in its files. A value that is missing from a
// list need not be deleted: the agent may be behind, or may have lost read permission. So a mirror asks before it removes a file.
// The API's call Known has the answers, and KnownResponse in syncagent.proto explains each of their fields.

// Absences implements mirror.Source. It returns, by path, why the agent no longer shows a version. It leaves out the paths whose
// reason is mirror.Gone, which means a plain delete or replacement. The zero version stands for any version that the path ever had.
func (s Source) Absences(ctx context.Context, versions map[string]record.Version) (map[string]mirror.Absence, error) {
	asked := knownRequest(versions)
	answers, err := s.agent().Known(ctx, asked)
	if err != nil {
		return nil, err
	}
	absences, err := s.confirmed(ctx, answers)
	for i, a := range answers {
		path := asked[i].GetPath()
		if why := absenceOf(a, versions[path], absences[path]); why != mirror.Gone {
			absences[path] = why
		}
	}
	return absences, err
}

// absenceOf picks the one reason that a mirror acts on from the agent's answer about version v. The first case that applies wins.
// Deleted is the result if none applies: mirror.Confirmed if the delete of the path was confirmed, else mirror.Gone.
func absenceOf(a *apiv1.KnownResponse_Answer, v record.Version, deleted mirror.Absence) mirror.Absence {
	hasCause := a.GetRollout() || a.GetMissedRollout() || a.GetAccepted()
	known := a.GetKnown() || (v.IsZero() && hasCause) // a new path has no earlier version to wait for
	switch {
	case !known:
		return mirror.Late
	case a.GetWithdrawn():
		return mirror.Withdrawn
	case a.GetTakenBack():
		return mirror.TakenBack
	case a.GetRollout():
		return mirror.Rollout
	case a.GetAccepted():
		return mirror.Accepted
	case a.GetNone():
		return mirror.Never
	case a.GetExpired() && !v.IsZero():
		return mirror.Expired
	case a.GetRevoked() && deleted == mirror.Gone:
		return mirror.Revoked
	case a.GetMissedRollout() && deleted == mirror.Gone:
		return mirror.Missed
	}
	return deleted
}

// confirmed finds the deletes among some answers that an operator has confirmed for all hosts, and returns their paths as
// mirror.Confirmed. A mirror removes such files even beyond its limit max_delete.
//
// The store records a confirmation as a delete at a special path, see record.Confirmation. So this asks the agent about those paths.
func (s Source) confirmed(ctx context.Context, gone []*apiv1.KnownResponse_Answer) (map[string]mirror.Absence, error) {
	var asked []*apiv1.KnownRequest_Version
	var paths []string
	for _, a := range gone {
		e := a.GetDeleted()
		by, _, err := record.ParseVersion(e.GetVersion())
		if e == nil || err != nil {
			continue
		}
		if c := record.Confirmation(e.GetPath(), by); record.CheckPath(c) == nil {
			asked = append(asked, &apiv1.KnownRequest_Version{Path: c, Version: record.Version{HLC: 1}.String()}) // asks for any version
			paths = append(paths, e.GetPath())
		}
	}
	absences := map[string]mirror.Absence{}
	if len(asked) == 0 {
		return absences, nil
	}
	answers, err := s.agent().Known(ctx, asked)
	for i, a := range answers {
		if a.GetDeleted() != nil {
			absences[paths[i]] = mirror.Confirmed
		}
	}
	return absences, err
}

// Lifetimes implements mirror.Renewer. It returns, by path, when a version with a TTL expires, and whether it was renewed or deleted.
// To renew a value is to write it again with a later expiry.
func (s Source) Lifetimes(ctx context.Context, versions map[string]record.Version) (map[string]mirror.Lifetime, error) {
	asked := knownRequest(versions)
	answers, err := s.agent().Known(ctx, asked)
	lifetimes := make(map[string]mirror.Lifetime, len(answers))
	for i, a := range answers {
		l := mirror.Lifetime{Expires: timeOf(a.GetExpires()), Extends: a.GetExtends()}
		l.RenewedAs, _, _ = record.ParseVersion(a.GetRenewedAs()) // an empty text gives the zero version
		if a.GetDeleted().GetExpires() == nil {                   // a delete with an expiry only says that the value has expired
			l.Deleted, _, _ = record.ParseVersion(a.GetDeleted().GetVersion())
		}
		lifetimes[asked[i].GetPath()] = l
	}
	return lifetimes, err
}

// Barred implements template.Censor. Unlike Absences, it also finds these causes for a version that has expired.
func (s Source) Barred(ctx context.Context, versions map[string]record.Version) (map[string]template.Bar, error) {
	asked := knownRequest(versions)
	answers, err := s.agent().Known(ctx, asked)
	barred := map[string]template.Bar{}
	for i, a := range answers {
		switch path := asked[i].GetPath(); {
		case a.GetErased(), a.GetAuthorRemoved():
			barred[path] = template.Expelled
		case a.GetRevoked(), a.GetTakenBack(), a.GetWithdrawn():
			barred[path] = template.NotKept
		}
	}
	return barred, err
}

// knownRequest lists versions as the call Known takes them. The answers come in the order of this list.
func knownRequest(versions map[string]record.Version) (asked []*apiv1.KnownRequest_Version) {
	for path, v := range versions {
		asked = append(asked, &apiv1.KnownRequest_Version{Path: path, Version: v.String()})
	}
	return asked
}
