package mirrorset

import (
	"context"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/sync/spec"
)

// This file answers what a mirror must know before it reads the store. Mirrors in the agent and services ask by the same message.

// prepareService is prepare with the checks that a caller needs. A service shows no alarms of its agent, so it is told what is missing.
func (s *Set) prepareService(ctx context.Context, r *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error) {
	if s.o.Store.Policy() == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	if err := spec.CheckWaves(r.GetWaves(), 0, 0); err != nil {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: err.Error()}
	}
	if slices.ContainsFunc(r.GetPrepare().GetFill(), func(p string) bool { return p != "/" && record.CheckPath(p) != nil }) {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: "fill: want prefixes"}
	}
	if n := len(r.GetPrepare().GetMissing()); n > api.MaxKnown {
		return nil, kv.BadRequest("missing: want at most %d, not %d", api.MaxKnown, n)
	}
	if n := len(r.GetPrepare().GetParts().GetPaths()); n > state.MaxPaths {
		return nil, kv.BadRequest("parts: want at most %d paths, not %d", state.MaxPaths, n)
	}
	if q := r.GetPrepare().GetConflicts(); q != nil {
		caller, rights := access.CallerOf(ctx), s.o.Store.Policy()
		return s.conflicts.serve(ctx, q, func(path string) bool { return caller.MayRead(rights, path) })
	}
	answer, err := s.prepare(ctx, r)
	if err == nil {
		answer.HostNames = s.hostNames()
	}
	return answer, err
}

// prepare answers when the store has caught up, or after a second with CatchingUp. For a fill it asks other hosts first. A
// question about expired values, conflicts, other parts of a write or a restart lock does not wait for that.
func (s *Set) prepare(ctx context.Context, r *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error) {
	if q := r.GetPrepare().GetLock(); q != nil {
		answer, err := s.serveLock(ctx, q)
		return &apiv1.ReportMirrorResponse{Lock: answer}, err
	}
	if q := r.GetPrepare().GetConflicts(); q != nil {
		return s.conflicts.serve(ctx, q, func(string) bool { return true })
	}
	if q := r.GetPrepare().GetParts(); q != nil {
		answer, err := s.answerParts(q)
		return &apiv1.ReportMirrorResponse{Parts: answer}, err
	}
	if missing := r.GetPrepare().GetMissing(); len(missing) > 0 {
		kept, err := s.silence.keep(ctx, missing)
		return &apiv1.ReportMirrorResponse{Kept: kept}, err
	}
	select {
	case <-s.o.CatchUp.done:
	case <-time.After(state.ReportHeld):
		return &apiv1.ReportMirrorResponse{CatchingUp: true}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	answer := &apiv1.ReportMirrorResponse{}
	if len(r.GetWaves()) == 0 || len(r.GetPrepare().GetFill()) == 0 {
		return answer, nil
	}
	differs, known, err := s.waves.Fill(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := s.checkNotErased(differs, r); err != nil {
		return nil, err
	}
	if len(differs) > 0 { // the mirror asks again while one is missing
		if err := s.o.Store.Recall(ctx, differs); err != nil {
			return nil, err
		}
	}
	for path, had := range differs {
		answer.Behind = append(answer.Behind, &apiv1.WaitingValue{Path: path, Had: kv.VersionText(had)})
	}
	answer.BehindKnown = known
	return answer, ctx.Err() // hosts that were cut short have not said that they run nothing else
}
