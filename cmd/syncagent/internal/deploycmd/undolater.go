package deploycmd

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// later has the changes since the one that is to be undone. A later change and its undo cancel each other, so changes of one path can
// be undone from the newest to the oldest. That rests on records, so the content must also be as the change has left it.
type later struct {
	by        map[string]*apiv1.LoggedChange // by the ID of each write, and the hash of each policy
	cancelled map[string]bool                // by the ID of the change
	undoes    string                         // the ID of the change that is to be undone
}

func readLater(ctx context.Context, env *cli.Env, c *change) (*later, error) {
	since := c.GetTime().AsTime()
	for _, write := range c.GetWrites() {
		if at := writeOf(write).HLC.Time(); at.Before(since) {
			since = at
		}
	}
	answer, err := askChanges(ctx, env, &apiv1.ChangesRequest{Since: timestamppb.New(since), Limit: api.MaxChanges})
	if err != nil {
		return nil, err
	}
	l := &later{by: map[string]*apiv1.LoggedChange{}, cancelled: map[string]bool{}, undoes: c.GetId()}
	for _, row := range answer.changes {
		for _, write := range row.GetWrites() {
			l.by[idOf(write)] = row
		}
		for _, hash := range row.GetPolicies() {
			l.by[hash] = row
		}
		if undone := row.GetUndoes(); undone != "" && undone != c.GetId() && !l.cancelled[row.GetId()] {
			isLater := slices.ContainsFunc(answer.changes, func(other *apiv1.LoggedChange) bool { return other.GetId() == undone })
			l.cancelled[row.GetId()], l.cancelled[undone] = isLater, isLater
		}
	}
	return l, nil
}

// idOf returns the ID of the write of a version.
func idOf(version string) string { return writeOf(version).Write.String() }

// counts reports whether a later write or policy stands in the way.
func (l *later) counts(id string) bool { return !l.cancelled[l.by[id].GetId()] }

// isUndo reports whether a later write or policy belongs to an earlier undo of the change, which may have ended halfway.
func (l *later) isUndo(id string) bool { return l.by[id].GetUndoes() == l.undoes && l.counts(id) }

// clash is something that a later change has touched.
type clash struct {
	what string
	id   string // of the later write or policy; may be empty
}

// describe returns a line for each clash, and the IDs of the later changes, the newest first.
func (l *later) describe(clashes []clash) (lines, ids []string) {
	var rows []*apiv1.LoggedChange
	for _, c := range clashes {
		row := l.by[c.id]
		if row == nil {
			lines = append(lines, c.what)
			continue
		}
		lines = append(lines, c.what+", in "+api.ChangeID(row.GetId())+" by "+api.ChangeAuthor(row))
		if !slices.Contains(rows, row) {
			rows = append(rows, row)
		}
	}
	slices.SortStableFunc(rows, func(a, b *apiv1.LoggedChange) int { return b.GetTime().AsTime().Compare(a.GetTime().AsTime()) })
	for _, row := range rows {
		ids = append(ids, api.ChangeID(row.GetId()))
	}
	return lines, ids
}

// laterText is a later policy or services file.
type laterText struct {
	id     string
	places map[string]string // see acl.File.Places
}

// compareTexts finds the places of a change that later texts have touched, and reports whether any other place has yet to go back.
// The texts begin with the oldest. Now has the places of the text in force.
func (l *later) compareTexts(before, after, now map[string]string, texts []laterText) (clashes []clash, open bool) {
	begun := slices.ContainsFunc(texts, func(t laterText) bool { return l.isUndo(t.id) })
	places := slices.Concat(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after)))
	for _, place := range slices.Compact(slices.Sorted(slices.Values(places))) {
		if before[place] == after[place] || (begun && now[place] == before[place]) {
			continue
		}
		touches := func(t laterText) bool { return l.counts(t.id) && t.places[place] != after[place] }
		switch i := slices.IndexFunc(texts, touches); {
		case i >= 0:
			clashes = append(clashes, clash{place, texts[i].id})
		case now[place] != after[place]:
			clashes = append(clashes, clash{what: place})
		default:
			open = true
		}
	}
	return clashes, open
}

// oldestFirst sorts versions, and leaves one of each write.
func oldestFirst(versions []*apiv1.Entry) []*apiv1.Entry {
	slices.SortFunc(versions, func(a, b *apiv1.Entry) int { return cmp.Compare(a.GetVersion(), b.GetVersion()) })
	return slices.CompactFunc(versions, func(a, b *apiv1.Entry) bool { return strings.Contains(a.GetVersion(), idOf(b.GetVersion())) })
}
