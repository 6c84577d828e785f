package mirrors

import (
	"context"
	"errors"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/conflict"
	"syncagent/internal/filter"
	"syncagent/internal/record"
)

// maxConflictText bounds the names that a mirror adds to a conflict, in bytes.
const maxConflictText = 8 << 10

// askConflicts implements mirror.Options.Conflicts.
func (one *Mirror) askConflicts(ctx context.Context, r conflict.Request) ([]conflict.Conflict, error) {
	prepare := one.prepare
	if prepare == nil && one.source != nil && one.source.Client != nil { // it runs once, or on another host than its agent
		prepare = prepareBy(one.source.Client)
	}
	if prepare == nil {
		return nil, errors.ErrUnsupported
	}
	q := &apiv1.ConflictQuestion{Prefix: one.Mirror.Status().Prefix, Found: conflictMessages(r.Found), Saved: conflictMessages(r.Saved)}
	q.Include, q.Exclude = r.Include, r.Exclude
	api.RepairText(q)
	answer, err := prepare(ctx, &apiv1.ReportMirrorRequest{Prepare: &apiv1.MirrorPreparation{Conflicts: q}})
	if kv.CodeOf(err) == api.CodeDenied {
		return nil, errors.ErrUnsupported
	}
	if err != nil {
		return nil, err
	}
	return conflictsOf(answer.GetConflicts().GetOpen())
}

// serve is answer for a message. Reads reports whether the caller may read a path.
func (c *conflicts) serve(ctx context.Context, q *apiv1.ConflictQuestion, reads func(path string) bool) (*apiv1.ReportMirrorResponse, error) {
	prefix, badPrefix := record.CleanPrefix(q.GetPrefix())
	patterns, badPatterns := filter.New(q.GetInclude(), q.GetExclude())
	found, badFound := conflictsOf(q.GetFound())
	saved, badSaved := conflictsOf(q.GetSaved())
	if err := errors.Join(badPrefix, badPatterns, badFound, badSaved); err != nil {
		return nil, kv.BadRequest("conflicts: %v", err)
	}
	takes := func(path string) bool {
		below := path != prefix && record.Covers(prefix, path) && !record.HiddenBelow(prefix, path)
		return below && patterns.Takes(record.Relative(prefix, path)) && reads(path)
	}
	open, err := c.answer(ctx, prefix, takes, conflict.Request{Found: found, Saved: saved})
	if err != nil {
		return nil, err
	}
	return &apiv1.ReportMirrorResponse{Conflicts: &apiv1.ConflictAnswer{Open: conflictMessages(open)}}, nil
}

func conflictMessages(list []conflict.Conflict) (messages []*apiv1.Conflict) {
	for _, c := range list {
		messages = append(messages, &apiv1.Conflict{
			Path: c.Path, Other: c.Other.String(), OwnLost: c.OwnLost, Kind: uint32(c.Kind), Host: c.Host, Elsewhere: c.Elsewhere, Copy: c.Copy, Kept: c.Kept,
		})
	}
	return messages
}

// conflictsOf is the reverse of conflictMessages.
func conflictsOf(messages []*apiv1.Conflict) (list []conflict.Conflict, err error) {
	if len(messages) > conflict.MaxBatch {
		return nil, errors.New("too many in one list")
	}
	for _, m := range messages {
		other, _, badVersion := record.ParseVersion(m.GetOther())
		if err := errors.Join(badVersion, record.CheckPath(m.GetPath())); err != nil {
			return nil, err
		}
		c := conflict.Conflict{
			Path: m.GetPath(), Other: other, OwnLost: m.GetOwnLost(),
			Kind: conflict.Kind(m.GetKind()), Host: m.GetHost(), Elsewhere: m.GetElsewhere(), Copy: m.GetCopy(), Kept: m.GetKept(),
		}
		if c.Kind > conflict.RemovalToEdit || len(c.Host)+len(c.Copy)+len(c.Kept) > maxConflictText {
			return nil, errors.New("one has an unknown kind, or names that are too long")
		}
		list = append(list, c)
	}
	return list, nil
}
