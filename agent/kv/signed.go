package kv

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// Clock and Relay are for clients that sign their writes themselves. This agent judges a write by its author's rights, and can
// neither forge nor change it. So both are open to all callers: the rights of the one that passes a write on do not count, and
// the time reveals nothing about a path except that the clock of its last author runs ahead.

// Clock returns the time that a client must sign a write of these paths with.
func (s *Service) Clock(ctx context.Context, r *connect.Request[apiv1.ClockRequest]) (*connect.Response[apiv1.ClockResponse], error) {
	if n := len(r.Msg.GetPaths()); n == 0 || n > record.MaxSlots {
		return nil, BadRequest("want 1 to %d paths, not %d", record.MaxSlots, n)
	}
	for _, path := range r.Msg.GetPaths() {
		err := CheckWritable(path)
		if err == nil && r.Msg.GetCheckRights() {
			err = s.CheckWrite(ctx, []crdtstore.Op{{Path: path}})
		}
		if err != nil {
			return nil, err
		}
	}
	hlc, err := s.Store.HLCFor(r.Msg.GetPaths())
	if err != nil {
		return nil, err
	}
	answer := &apiv1.ClockResponse{Hlc: hlc.String(), Network: s.Network.String(), SignsFor: s.signsFor(ctx), ValueLimit: s.Store.ValueLimit()}
	withStates := r.Header().Get(api.ModesHeader) != ""
	switch {
	case r.Msg.GetPermit() != nil:
		if err := s.permitted(r.Msg.GetPermit(), r.Msg.GetPaths()...); err != nil {
			return nil, err
		}
		if err := s.checkKnowsModes(ctx, r.Msg); err != nil {
			return nil, err
		}
	case !withStates || !r.Msg.GetCheckRights():
		return connect.NewResponse(answer), nil
	}
	modes, err := s.Store.ModesOf(ctx, r.Msg.GetPaths(), api.KeyedPaths(r.Header().Get(api.KeysHeader), r.Msg.GetPaths())...)
	for i, before := range modes {
		answer.Modes = append(answer.Modes, uint32(before.Mode))
		if withStates {
			answer.PathModes = append(answer.PathModes, api.PathModeOf(before))
		} else if before.State == filemode.Unknown {
			return nil, api.ModeUnknown(r.Msg.GetPaths()[i])
		}
	}
	return Respond(answer, err)
}

// Relay stores a write that a client has signed.
func (s *Service) Relay(ctx context.Context, r *connect.Request[apiv1.RelayRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	if err := s.checkRelays(ctx); err != nil {
		return nil, err
	}
	w, err := record.ParseWrite(r.Msg.GetWrite(), s.Self)
	if err != nil {
		return nil, BadRequest("write: %v", err)
	}
	if w.Sig == nil { // it would be taken for our own
		return nil, BadRequest("write: it has no signature of its author")
	}
	if n := len(r.Msg.GetConditions()); n > 0 && n != len(r.Msg.GetEntries()) {
		return nil, BadRequest("%d conditions for %d entries", n, len(r.Msg.GetEntries()))
	}
	var conditions, changes []crdtstore.Op
	for i, b := range r.Msg.GetEntries() {
		e, err := record.ParseEntry(b)
		if err != nil {
			return nil, BadRequest("entry %d: %v", i+1, err)
		}
		if err := CheckWritable(e.Path); err != nil {
			return nil, err
		}
		changes = append(changes, crdtstore.Op{Path: e.Path, Delete: e.Kind == record.KindDelete})
		if len(r.Msg.GetConditions()) > 0 {
			op, err := s.condition(ctx, w.Author, e.Path, r.Msg.GetConditions()[i])
			if err != nil {
				return nil, err
			}
			conditions = append(conditions, op)
		}
	}
	warnings := s.Warnings(changes)
	v, err := s.Store.RelayIf(ctx, w, r.Msg.GetEntries(), conditions)
	if errors.Is(err, record.ErrFormat) {
		return nil, BadRequest("write: %v", err)
	}
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(warnings.Response(v, len(w.Slots))), nil
}

// condition reads what a path has to show for a write of author. It reveals what is there, so both have to have the right to read it.
func (s *Service) condition(ctx context.Context, author record.PublicKey, path string, c *apiv1.Condition) (op crdtstore.Op, err error) {
	op = crdtstore.Op{Path: path, MustExist: c.GetMustExist(), Past: c.GetPast(), Mirrored: s.Files}
	op.IfVersion, err = PreconditionOf(c.GetIfVersion(), c.GetIfAbsent())
	if err != nil || op.IfVersion == nil && !op.MustExist {
		return op, err
	}
	if p := s.Store.Policy(); !p.MayReadPath(author, path) || !p.MayReadPath(s.Self, path) {
		if p.MayReadPath(author, path) {
			SendOn(ctx)
		}
		return op, access.ConditionDenied(path)
	}
	return op, nil
}

// A client that signs a large value itself sends its write last: that names the chunks of what it sent. Callers need no
// rights for that, the author does. So the client shows first whose key it has; without that any caller could hold the
// agent's disk, and its places for uploads, with values that are never written.

const permitFits = 10 * time.Minute // between its time and the agent's

// permitted refuses clients that sign for themselves and may not write these paths.
func (s *Service) permitted(p *apiv1.UploadPermit, paths ...string) error {
	author, err := record.ParsePublicKey(p.GetAuthor())
	if err != nil {
		return BadRequest("permit: author: %v", err)
	}
	hlc, err := record.ParseHLC(p.GetHlc())
	if err != nil {
		return BadRequest("permit: hlc: %v", err)
	}
	if !author.Verify(api.PermitContext, s.Network, api.PermitHash(uint64(hlc), paths...), p.GetSignature()) {
		return BadRequest("permit: invalid signature of the author")
	}
	inForce := s.Store.Policy()
	if inForce == nil {
		return crdtstore.ErrNoPolicy
	}
	for _, path := range paths {
		if !inForce.MayWritePath(author, path) {
			return fmt.Errorf("write %s by %s: %w", path, author, crdtstore.ErrDenied)
		}
	}
	now, err := s.Store.HLCFor(paths)
	if err == nil && now.Time().Sub(hlc.Time()).Abs() > permitFits {
		err = BadRequest("permit: its time is not this agent's; ask Clock")
	}
	return err
}
