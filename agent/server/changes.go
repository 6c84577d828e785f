package server

import (
	"cmp"
	"context"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/changelog"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/internal/record"
)

const defaultChanges = 20

// changes serves the service Changes.
type changes struct {
	service *service
	values  *kv.Service
}

type changesStream = connect.ServerStream[apiv1.ChangesResponse]

// Log streams a list of changes, or one with its paths.
func (s changes) Log(ctx context.Context, r *connect.Request[apiv1.ChangesRequest], stream *changesStream) error {
	ctx, cancel := s.values.UntilStop(ctx)
	defer cancel()
	q, err := queryOf(r.Msg)
	if err != nil {
		return err
	}
	reading, err := s.values.Open(ctx, q.Prefix)
	if err != nil {
		return err
	}
	defer reading.Close()
	caller, policy := access.CallerOf(ctx), s.service.Store.Policy()
	log := s.service.changelog(reading.Snapshot, caller)
	listing := changelog.Listing{Changes: make([]*changelog.Change, 1)}
	if r.Msg.GetId() == "" {
		listing, err = log.List(ctx, q)
	} else {
		listing.Changes[0], err = log.Find(ctx, r.Msg.GetId())
	}
	if err != nil {
		return err
	}
	results := make([]*apiv1.ChangeResult, len(listing.Changes))
	if r.Msg.GetResults() {
		results = changelog.Results(ctx, s.service.Querier, policy, listing.Changes)
	}
	for i, c := range listing.Changes {
		message := log.Message(c)
		message.Result = results[i]
		if err := stream.Send(&apiv1.ChangesResponse{Change: message}); err != nil {
			return err
		}
	}
	if r.Msg.GetId() != "" {
		return sendPaths(log, listing.Changes[0], stream)
	}
	readsAll := caller.MayRead(policy, q.Prefix) && policy.MayReadPath(s.service.Self, q.Prefix)
	last := &apiv1.ChangesResponse{
		More: listing.More, Denied: !readsAll || (q.Prefix == "/" && !caller.Policy),
		NotArrived: s.service.Store.Unsynced() || s.service.Store.Stats().Unready > 0,
	}
	if !listing.HistoryEnds.IsZero() {
		last.HistoryEnds = timestamppb.New(listing.HistoryEnds)
	}
	return stream.Send(last)
}

func queryOf(r *apiv1.ChangesRequest) (q changelog.Query, err error) {
	q = changelog.Query{Limit: cmp.Or(int(r.GetLimit()), defaultChanges), Own: r.GetOwn()}
	if r.GetSince() != nil {
		q.Since = r.GetSince().AsTime()
	}
	selects := r.GetPrefix() != "" || r.GetSince() != nil || r.GetLimit() != 0 || r.GetOwn()
	switch {
	case q.Limit < 0 || q.Limit > api.MaxChanges:
		return q, kv.BadRequest("limit: want 1 to %d, not %d", api.MaxChanges, q.Limit)
	case r.GetSince() != nil && !r.GetSince().IsValid():
		return q, kv.BadRequest("since: not a valid time")
	case r.GetId() != "" && (selects || !api.IsChangeID(r.GetId())):
		return q, kv.BadRequest("id: want %d to 64 hex digits, and no other field but results", api.ShortID)
	}
	q.Prefix, err = record.CleanPrefix(r.GetPrefix())
	return q, err
}

func sendPaths(log *changelog.Log, c *changelog.Change, stream *changesStream) error {
	out := batched[apiv1.ChangesResponse]{stream: stream, message: &apiv1.ChangesResponse{}}
	err := log.EachPath(c, func(p *apiv1.LoggedPath) error {
		out.message.Paths = append(out.message.Paths, p)
		return out.added((2 + len(p.GetLater())) * (len(p.GetAfter().GetPath()) + entryBytes))
	})
	if err != nil {
		return err
	}
	return out.flush()
}

// entryBytes is about the size of an entry without its path and value.
const entryBytes = 200

// changelog returns the changes in a snapshot as a caller sees them.
func (s *service) changelog(snap kv.Snapshot, caller *access.Caller) *changelog.Log {
	policy := s.Store.Policy()
	reads := func(path string) bool { return caller.MayRead(policy, path) }
	return &changelog.Log{Store: s.Store, Snapshot: snap, Network: s.Network, Reads: reads, SeesPolicies: caller.Policy}
}
