package server

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Show returns the policy in force, what it decides, and all else that a command needs to make the next one.
func (s *service) Show(_ context.Context, request *connect.Request[apiv1.ShowRequest]) (*connect.Response[apiv1.ShowResponse], error) {
	p, in, texts := s.policyInForce()
	if in == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	decisions, err := inforce.Decide(p, request.Msg, func(draft *acl.File) (*acl.Policy, error) {
		return s.Store.Judge(&acl.Signed{File: draft, Serial: draft.Serial, Network: s.Network}, nil)
	})
	if err != nil {
		return nil, err
	}
	uninvited, err := s.Store.Uninvited()
	if err != nil {
		return nil, err
	}
	var former strings.Builder // so that no command takes them for new hosts
	for _, host := range uninvited {
		fmt.Fprintln(&former, "former", host)
	}
	r := &apiv1.ShowResponse{
		Signed: in.Encode(), Serial: p.Serial(), Hash: hashOf(p), Guests: p.GuestLines(), Implied: p.Implied() + former.String(),
		Branch: s.branch, Decisions: decisions, Trust: s.trust(),
	}
	forks := acl.Forks(in, texts)
	for _, text := range texts {
		if slices.Contains(forks, text) || len(in.File.Lacks(text.File).Revoked) > 0 {
			r.Others = append(r.Others, text.Encode())
		}
	}
	for _, text := range s.voidForks(in, texts) {
		r.Untrusted = append(r.Untrusted, text.Encode())
	}
	return connect.NewResponse(r), nil
}

// voidForks returns acl.VoidForks of the stored texts.
func (s *service) voidForks(in *acl.Signed, trusted []*acl.Signed) []*acl.Signed {
	var untrusted []*acl.Signed
	for _, stored := range s.Store.PolicyLog() {
		if slices.ContainsFunc(trusted, func(text *acl.Signed) bool { return bytes.Equal(stored, text.Encode()) }) {
			continue // not worth parsing
		}
		if text, err := acl.ParseSigned(stored); err == nil && !s.Store.Admins().Signed(text) {
			untrusted = append(untrusted, text)
		}
	}
	return acl.VoidForks(in, trusted, untrusted)
}

// policyInForce returns the policy in force, its text, and all texts that count. The first two are nil without a policy.
func (s *service) policyInForce() (p *acl.Policy, in *acl.Signed, texts []*acl.Signed) {
	for {
		p, texts = s.Store.Policy(), s.Store.PolicyTexts()
		if i := slices.IndexFunc(texts, func(text *acl.Signed) bool { return text.Hash == p.Hash() }); i >= 0 {
			return p, texts[i], texts[i:] // a higher text is just coming into force
		}
		if s.Store.Policy() == p { // else it has just been replaced
			return nil, nil, texts
		}
	}
}

func (s *service) Apply(ctx context.Context, r *connect.Request[apiv1.ApplyRequest]) (*connect.Response[apiv1.ApplyResponse], error) {
	signed, err := acl.ParseSigned(r.Msg.GetSigned())
	if err != nil {
		return nil, badPolicy(err)
	}
	const hint = "start from the text in force (syncagent acl show) and raise the serial"
	err = s.Store.ApplyPolicy(ctx, r.Msg.GetSigned())
	if errors.Is(err, crdtstore.ErrPrecondition) {
		return nil, &api.Error{Code: api.CodePrecondition, Message: err.Error(), Hint: hint, Err: err}
	}
	if err != nil {
		return nil, err
	}
	// The store keeps a valid text without a parent that another one outranks; the caller asked for it to be in force. A text with a
	// parent was in force, even if the next one has followed by now.
	if p := s.Store.Policy(); p.Hash() != signed.Hash && !signed.File.HasParent() {
		return nil, &api.Error{
			Code:    api.CodePrecondition,
			Message: fmt.Sprintf("policy with serial %d is not in force: the one with serial %d outranks it", signed.Serial, p.Serial()),
			Hint:    hint,
		}
	}
	return connect.NewResponse(&apiv1.ApplyResponse{Serial: signed.Serial, Hash: hex.EncodeToString(signed.Hash[:])}), nil
}

func hashOf(p *acl.Policy) string {
	h := p.Hash()
	return hex.EncodeToString(h[:])
}

func badPolicy(err error) error {
	return &api.Error{Code: api.CodeBadPolicy, Message: err.Error(), Hint: api.CodeBadPolicy.Hint(), Err: err}
}

// storedTexts returns all texts that the store keeps, also those of admin keys that are no longer trusted.
func (s *service) storedTexts() (texts []*acl.Signed) {
	for _, stored := range s.Store.PolicyLog() {
		if text, err := acl.ParseSigned(stored); err == nil { // the store parsed it before it kept it
			texts = append(texts, text)
		}
	}
	return texts
}

// Log lists the policy texts that the store keeps.
func (s *service) Log(ctx context.Context, _ *connect.Request[apiv1.LogRequest]) (*connect.Response[apiv1.LogResponse], error) {
	r := &apiv1.LogResponse{Trust: s.trust()}
	p, in, texts := s.policyInForce()
	forks := append(acl.Forks(in, texts), s.voidForks(in, texts)...)
	for _, signed := range s.storedTexts() {
		text := &apiv1.PolicyText{
			Signed: signed.Encode(), Serial: signed.Serial, Hash: hex.EncodeToString(signed.Hash[:]),
			InForce: p.Hash() == signed.Hash, Revokes: int64(len(signed.File.Revoked)), Untrusted: !s.Store.Admins().Signed(signed),
			Unmerged: slices.ContainsFunc(forks, func(fork *acl.Signed) bool { return fork.Hash == signed.Hash }),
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
	if err := s.checkKnowsValues(ctx); err != nil {
		return err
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

// checkKnowsValues keeps a new host from saying that a change of the policy concerns no value. One that is no member gets no values, and
// may need that very change.
func (s *service) checkKnowsValues(ctx context.Context) error {
	if !s.Store.Policy().Member(s.Self) {
		return nil
	}
	return kv.CheckSynced(ctx, s.Store, "/")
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
