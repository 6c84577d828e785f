package kv

import (
	"context"
	"errors"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Known reports whether this agent knows versions. Those that the caller may not read count as withdrawn.
func (s *Service) Known(ctx context.Context, r *connect.Request[apiv1.KnownRequest]) (*connect.Response[apiv1.KnownResponse], error) {
	asked := r.Msg.GetVersions()
	if len(asked) > api.MaxKnown {
		return nil, BadRequest("versions: want at most %d, not %d", api.MaxKnown, len(asked))
	}
	p := s.Store.Policy()
	if p == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	answers, err := s.known(ctx, p, asked)
	if err != nil {
		return nil, err
	}
	registered, err := s.registered(ctx, p, r.Msg.GetRegisteredAmong())
	if err != nil {
		return nil, err
	}
	incoming, err := s.incoming(ctx, r.Msg.GetIncomingBelow())
	return Respond(&apiv1.KnownResponse{Answers: answers, Incoming: incoming, Registered: registered}, err)
}

// registered returns the given paths that belong to a registration. It leaves out paths that the caller may not read.
func (s *Service) registered(ctx context.Context, p *acl.Policy, paths []string) (found []string, err error) {
	if len(paths) > api.MaxKnown {
		return nil, BadRequest("registered_among: want at most %d paths, not %d", api.MaxKnown, len(paths))
	}
	if len(paths) == 0 {
		return nil, nil
	}
	snap, err := s.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	for _, path := range paths {
		if err := record.CheckPath(path); err != nil {
			return nil, err
		}
		if !p.MayReadPath(s.Self, path) || (!s.direct && !s.reads(ctx, p, path)) {
			continue
		}
		is, err := snap.Registered(path)
		if err != nil {
			return nil, err
		}
		if is {
			found = append(found, path)
		}
	}
	return found, nil
}

func (s *Service) known(ctx context.Context, p *acl.Policy, asked []*apiv1.KnownRequest_Version) (answers []*apiv1.KnownResponse_Answer, err error) {
	snap, err := s.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	l := Labels{Policy: p}
	for _, a := range asked {
		path := a.GetPath()
		if err := record.CheckPath(path); err != nil {
			return nil, err
		}
		v, noIndex, err := record.ParseVersion(a.GetVersion())
		if err != nil || noIndex {
			return nil, BadRequest("version of %s: want one with its index", path)
		}
		answer, err := s.answer(snap, &l, path, v, s.direct || !record.Reserved(path) && s.reads(ctx, p, path))
		if err != nil {
			return nil, err
		}
		answer.DeniedByPolicy = !s.direct && (!p.MayReadPath(s.Self, path) || access.CallerOf(ctx).DeniedByPolicy(p, path))
		answers = append(answers, answer)
	}
	return answers, ctx.Err()
}

// answer is about one version. Reads: the caller may read the path.
func (s *Service) answer(snap Snapshot, l *Labels, path string, v record.Version, reads bool) (*apiv1.KnownResponse_Answer, error) {
	outcome, err := snap.Outcome(path, v, reads)
	answer := &apiv1.KnownResponse_Answer{
		Known: outcome != crdtstore.OutcomePending, Withdrawn: outcome == crdtstore.OutcomeWithdrawn, None: outcome == crdtstore.OutcomeNone, TakenBack: outcome == crdtstore.OutcomeTakenBack,
	}
	if err != nil || !reads || answer.Withdrawn {
		return answer, err
	}
	answer.Erased = !v.IsZero() && snap.Erased(path, v)
	shown, visible, err := snap.Shown(path)
	if err == nil && answer.Known && !visible && !shown.IsZero() {
		var item crdtstore.Item
		item, err = heldVersion(snap, path, shown)
		if item.Deleted {
			answer.Deleted, answer.Expired = l.Entry(&item), !item.Expires.IsZero()
		}
	}
	if err != nil {
		return nil, err
	}
	if answer.Known && !v.IsZero() {
		if err := addLifetime(snap, answer, path, v, v == shown); err != nil {
			return nil, err
		}
	}
	return answer, explain(snap, answer, path, v, shown, visible)
}

// addLifetime adds to an answer when the version expires, and whether it has.
func addLifetime(snap Snapshot, answer *apiv1.KnownResponse_Answer, path string, v record.Version, shown bool) error {
	if !shown && !answer.GetExpired() {
		item, err := heldVersion(snap, path, v)
		if err != nil {
			return err
		}
		answer.Expired = item.Deleted && !item.Expires.IsZero()
	}
	expires, renewed, as := snap.Lifetime(path, v)
	answer.Extends = shown && snap.Extends(path, v)
	if !as.IsZero() {
		answer.RenewedAs = as.String()
	}
	if !expires.IsZero() {
		answer.Expires = timestamppb.New(expires)
	}
	if !renewed.IsZero() {
		answer.Renewed = timestamppb.New(renewed)
	}
	return nil
}

// heldVersion returns a version of a path, or the zero item if the agent does not hold it.
func heldVersion(snap Snapshot, path string, v record.Version) (crdtstore.Item, error) {
	item, err := snap.Version(path, v)
	if errors.Is(err, crdtstore.ErrNotFound) {
		err = nil
	}
	return item, err
}

// explain adds to an answer why the path shows another version than v, where a mirror that holds changes back has to know that.
func explain(snap Snapshot, answer *apiv1.KnownResponse_Answer, path string, v, shown record.Version, visible bool) (err error) {
	if !v.IsZero() {
		answer.Revoked, err = snap.Revoked(path, v)
	}
	if err == nil && !v.IsZero() && !visible {
		answer.AuthorRemoved, err = snap.AuthorRemoved(path, v)
	}
	if err == nil {
		answer.Rollout, err = snap.ByRollout(path, shown)
		answer.MissedRollout = !answer.GetRollout() && snap.Missed(path, shown)
	}
	if err != nil || shown.IsZero() {
		return err
	}
	marker := record.Acceptance(path, shown)
	if visible {
		marker = record.Confirmation(path, shown)
	}
	by, _, err := snap.Shown(marker)
	answer.Accepted = !by.IsZero()
	return err
}
