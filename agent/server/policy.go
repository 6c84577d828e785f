package server

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/internal/kv"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
)

func (s *service) Show(ctx context.Context, _ *connect.Request[apiv1.ShowRequest]) (*connect.Response[apiv1.ShowResponse], error) {
	p := s.Store.Policy()
	for _, text := range s.Store.Policies() { // texts of admins that are no longer pinned may come first
		if signed, err := acl.ParseSigned(text); err == nil && p != nil && signed.Hash == p.Hash() {
			return connect.NewResponse(&apiv1.ShowResponse{Signed: text, Serial: p.Serial(), Hash: hashOf(p), Guests: p.GuestLines(), Trust: s.trust()}), nil
		}
	}
	return nil, crdtstore.ErrNoPolicy
}

func (s *service) Apply(ctx context.Context, r *connect.Request[apiv1.ApplyRequest]) (*connect.Response[apiv1.ApplyResponse], error) {
	signed, err := acl.ParseSigned(r.Msg.GetSigned())
	if err != nil {
		return nil, badPolicy(err)
	}
	if err := s.Store.SetPolicy(ctx, r.Msg.GetSigned()); err != nil {
		return nil, err
	}
	// The store keeps a valid text that another one outranks; the caller asked for it to be in force.
	p := s.Store.Policy()
	if p.Hash() != signed.Hash {
		return nil, &api.Error{
			Code:    api.CodePrecondition,
			Message: fmt.Sprintf("policy with serial %d is not in force: the one with serial %d outranks it", signed.Serial, p.Serial()),
			Hint:    "start from the text in force (syncagent acl show) and raise the serial",
		}
	}
	return connect.NewResponse(&apiv1.ApplyResponse{Serial: p.Serial(), Hash: hashOf(p)}), nil
}

func hashOf(p *acl.Policy) string {
	h := p.Hash()
	return hex.EncodeToString(h[:])
}

func badPolicy(err error) error {
	return &api.Error{Code: api.CodeBadPolicy, Message: err.Error(), Hint: api.CodeBadPolicy.Hint(), Err: err}
}

// Log lists the policy texts that the store keeps.
func (s *service) Log(ctx context.Context, _ *connect.Request[apiv1.LogRequest]) (*connect.Response[apiv1.LogResponse], error) {
	r := &apiv1.LogResponse{Trust: s.trust()}
	p := s.Store.Policy()
	for _, signed := range s.keptPolicies() {
		text := &apiv1.PolicyText{
			Signed: signed.Encode(), Serial: signed.Serial, Hash: hex.EncodeToString(signed.Hash[:]),
			InForce: p.Hash() == signed.Hash, Revokes: int64(len(signed.File.Revoked)),
		}
		if t := s.Store.PolicyTaken(signed.Hash); !t.IsZero() {
			text.Taken = timestamppb.New(t)
		}
		for _, sig := range signed.Signatures {
			text.Signers = append(text.Signers, sig.Admin.String())
		}
		r.Texts = append(r.Texts, text)
	}
	return connect.NewResponse(r), nil
}

// keptPolicies parses what the store keeps, which it parsed before it kept it.
func (s *service) keptPolicies() (kept []*acl.Signed) {
	for _, b := range s.Store.Policies() {
		if signed, err := acl.ParseSigned(b); err == nil {
			kept = append(kept, signed)
		}
	}
	return kept
}

// Preview reports what another text would change here. Revocations of all texts count with it, as they would.
func (s *service) Preview(ctx context.Context, r *connect.Request[apiv1.PreviewRequest], stream *connect.ServerStream[apiv1.PreviewResponse]) error {
	file, err := acl.Parse(acl.Unsigned(r.Msg.GetText()))
	if err != nil {
		return badPolicy(err)
	}
	next, err := s.Store.Judge(&acl.Signed{File: file, Network: s.Network}, s.keptPolicies())
	if err != nil {
		return err
	}
	snap, err := s.Store.Snapshot()
	if err != nil {
		return err
	}
	defer snap.Close()
	l := kv.Labels{Policy: s.Store.Policy()}
	out := batched[apiv1.PreviewResponse]{stream: stream, message: &apiv1.PreviewResponse{}}
	live, err := snap.Preview(ctx, next, func(c crdtstore.PathChange) error {
		change := &apiv1.PathChange{Path: c.Path}
		if c.Lost != nil {
			change.Lost = c.Lost.String()
		}
		if c.Now != nil {
			change.Now = l.Entry(c.Now)
		}
		if c.Then != nil {
			change.Then = l.Entry(c.Then)
		}
		out.message.Changes = append(out.message.Changes, change)
		return out.added(len(c.Path))
	})
	if err != nil {
		return err
	}
	out.message.Live = []*apiv1.LivePaths{livePaths("/", live)} // always, so that a caller sees that this was counted
	delete(live, "/")
	for _, prefix := range slices.Sorted(maps.Keys(live)) {
		out.message.Live = append(out.message.Live, livePaths(prefix, live))
	}
	return out.flush()
}

func livePaths(prefix string, live map[string]acl.Live) *apiv1.LivePaths {
	return &apiv1.LivePaths{Prefix: prefix, Paths: int64(live[prefix].Paths), Unseen: int64(live[prefix].Unseen)}
}

// Written lists what a key wrote.
func (s *service) Written(ctx context.Context, r *connect.Request[apiv1.WrittenRequest], stream *connect.ServerStream[apiv1.WrittenResponse]) error {
	author, err := record.ParsePublicKey(r.Msg.GetAuthor())
	if err != nil {
		return kv.BadRequest("author: %v", err)
	}
	var since record.HLC
	if t := r.Msg.GetSince(); t != nil {
		if err := t.CheckValid(); err != nil {
			return kv.BadRequest("since: not a valid time")
		}
		since = record.NewHLC(t.AsTime())
	}
	snap, err := s.Store.Snapshot()
	if err != nil {
		return err
	}
	defer snap.Close()
	l := kv.Labels{Policy: s.Store.Policy()}
	out := batched[apiv1.WrittenResponse]{stream: stream, message: &apiv1.WrittenResponse{}}
	err = snap.Written(ctx, author, since, func(i crdtstore.Item, shown bool) error {
		out.message.Entries = append(out.message.Entries, &apiv1.WrittenEntry{Entry: l.Entry(&i), Shown: shown})
		return out.added(len(i.Path))
	})
	if err != nil {
		return err
	}
	return out.flush()
}

// batched sends what is gathered in message when it has grown enough.
type batched[T any] struct {
	stream  *connect.ServerStream[T]
	message *T
	items   int
	size    int
}

// added notes one more item in message, whose path has so many bytes.
func (b *batched[T]) added(path int) error {
	b.items++
	b.size += 2*path + 512
	if b.items < kv.StreamEntries && b.size < kv.StreamBytes {
		return nil
	}
	return b.flush()
}

func (b *batched[T]) flush() error {
	err := b.stream.Send(b.message)
	b.message, b.items, b.size = new(T), 0, 0
	return err
}
