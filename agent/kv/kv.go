package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Put writes one value.
func (s *Service) Put(ctx context.Context, r *connect.Request[apiv1.PutRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	op, err := OpOfPut(r.Msg, s.Now())
	if err != nil {
		return nil, err
	}
	op.Complete = api.Complete(r.Header().Get(api.CompleteHeader), false)
	return Respond(s.write(ctx, []crdtstore.Op{op}))
}

// Delete removes one value.
func (s *Service) Delete(ctx context.Context, r *connect.Request[apiv1.DeleteRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	op, err := OpOfDelete(r.Msg)
	if err != nil {
		return nil, err
	}
	op.Complete = api.Complete(r.Header().Get(api.CompleteHeader), false)
	return Respond(s.write(ctx, []crdtstore.Op{op}))
}

// Batch makes several operations as one atomic write.
func (s *Service) Batch(ctx context.Context, r *connect.Request[apiv1.BatchRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	ops, err := opsOfBatch(r.Msg, s.Now())
	if err != nil {
		return nil, err
	}
	ops[0].Complete = api.Complete(r.Header().Get(api.CompleteHeader), !mayBePart(ops))
	return Respond(s.write(ctx, ops))
}

// Commands of earlier releases cut a large import or removal into batches, and cannot say that more will follow. Those batches are
// above one of these limits.
const (
	maxWholePaths = 256
	maxWholeBytes = 2 << 20
)

// mayBePart reports whether a batch is large enough to be such a part.
func mayBePart(ops []crdtstore.Op) bool {
	size := 0
	for i := range ops {
		size += len(ops[i].Value)
	}
	return len(ops) > maxWholePaths || size > maxWholeBytes
}

func (s *Service) write(ctx context.Context, ops []crdtstore.Op) (*apiv1.WriteResponse, error) {
	warnings := s.Warnings(ops)
	v, err := s.Commit(ctx, ops)
	if err != nil {
		return nil, err
	}
	return warnings.Response(v, len(ops)), nil
}

// CheckWrite returns an error unless both the caller and this agent may make ops. It lets a large value be refused before it is sent.
func (s *Service) CheckWrite(ctx context.Context, ops []crdtstore.Op) error {
	p := s.Store.Policy()
	if err := access.CallerOf(ctx).CheckWrite(p, ops); err != nil {
		return err
	}
	for i := range ops {
		if !p.MayWritePath(s.Self, ops[i].Path) {
			sendOnForRights(ctx)
			return s.withHosts(ctx, fmt.Errorf("write %s: %w", ops[i].Path, crdtstore.ErrDenied), toWrite, ops[i].Path)
		}
	}
	return nil
}

// Commit checks the caller's rights and makes one write. Only operations from CheckedOps may reach the store in another way.
func (s *Service) Commit(ctx context.Context, ops []crdtstore.Op) (v record.Version, err error) {
	untilArrived(ctx, func() bool {
		err = s.admit(ctx, ops)
		if err == nil {
			v, err = s.Store.Write(UntilStored(ctx), ops)
		}
		return notArrived(err) && !s.Files // a mirror has other files to see to, and tries again
	})
	if err == nil {
		s.LogWrite(ctx, v)
	}
	if errors.Is(err, crdtstore.ErrDenied) && !s.direct {
		err = cmp.Or(s.CheckWrite(ctx, ops), err) // it names the hosts that may
	}
	if unknown, ok := errors.AsType[*crdtstore.UnknownError](err); ok && unknown.Reason == crdtstore.NotReadable {
		sendOnForRights(ctx)
	}
	return v, err
}

// admit checks the caller's rights to make ops, and tells the store who makes them.
func (s *Service) admit(ctx context.Context, ops []crdtstore.Op) error {
	for i := range ops {
		ops[i].Mirrored = s.Files
	}
	if err := cmp.Or(ctx.Err(), s.checkMember(ctx)); err != nil {
		return err
	}
	return access.CallerOf(ctx).CheckWrite(s.Store.Policy(), ops)
}

// Item reads one path, if the caller may. While a newer version is on its way it returns the older value. If there is none, the error is
// a *crdtstore.UnknownError.
func (s *Service) Item(ctx context.Context, path string, value bool) (item crdtstore.Item, err error) {
	untilArrived(ctx, func() bool {
		item, err = s.itemNow(ctx, path, value)
		return notArrived(err)
	})
	return item, err
}

func (s *Service) itemNow(ctx context.Context, path string, value bool) (crdtstore.Item, error) {
	snap, err := s.readable(ctx, path)
	if err != nil {
		return crdtstore.Item{}, err
	}
	defer snap.Close()
	item, err := snap.Get(path, value)
	if errors.Is(err, crdtstore.ErrNotFound) && !s.Files {
		err = cmp.Or(lookupError(snap, path), err)
	}
	return item, err
}

// readable opens a snapshot for reading one path, if the caller may. A new host reads only what it has written: what a part of its first
// sync has brought may be outdated.
func (s *Service) readable(ctx context.Context, path string) (Snapshot, error) {
	if err := s.checkFiles(ctx, path); err != nil {
		return nil, err
	}
	unsynced := s.Store.Unsynced()
	snap, err := s.snapshotFor(ctx, path)
	if err != nil || !unsynced {
		return snap, err
	}
	if err := lookupError(snap, path); err != nil {
		snap.Close()
		return nil, err
	}
	return snap, nil
}

// snapshotFor opens a snapshot if the caller may read a path.
func (s *Service) snapshotFor(ctx context.Context, path string) (Snapshot, error) {
	if err := record.CheckPath(path); err != nil {
		return nil, err
	}
	if s.direct {
		return s.Store.Snapshot()
	}
	p := s.Store.Policy()
	if p == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	if record.Reserved(path) || !s.reads(ctx, p, path) {
		if c, chooses := choiceOf(ctx); chooses && access.CallerOf(ctx).MayRead(p, path) {
			c.refused()
		}
		return nil, s.withHosts(ctx, access.CallerOf(ctx).Denied("read "+path), toRead, path)
	}
	return s.Store.Snapshot()
}

// reads reports whether both the caller and this agent may read a path or all below a prefix.
func (s *Service) reads(ctx context.Context, p *acl.Policy, path string) bool {
	return p.MayReadPath(s.Self, path) && access.CallerOf(ctx).MayRead(p, path)
}

// Get returns one value that fits into a message.
func (s *Service) Get(ctx context.Context, r *connect.Request[apiv1.GetRequest]) (*connect.Response[apiv1.GetResponse], error) {
	item, err := s.Item(ctx, r.Msg.GetPath(), !r.Msg.GetWithoutValue())
	if err != nil {
		return nil, err
	}
	if item.Chunks != nil && !r.Msg.GetWithoutValue() {
		return nil, tooLargeFor(&item)
	}
	e := EntryOf(&item, s.Store.Policy())
	if e.Value == nil && !r.Msg.GetWithoutValue() {
		e.Value = []byte{} // an empty value is there, and says so
	}
	return connect.NewResponse(&apiv1.GetResponse{Entry: e}), nil
}

// Watch streams the changes below prefixes.
func (s *Service) Watch(ctx context.Context, r *connect.Request[apiv1.WatchRequest], stream *connect.ServerStream[apiv1.WatchResponse]) error {
	if r.Header().Get(api.KeepAliveHeader) != "" {
		return s.watchKeptAlive(ctx, r.Msg, stream.Send)
	}
	return s.WatchTo(ctx, r.Msg, stream.Send)
}

// WatchTo checks a request and passes its events to out until ctx ends, the agent stops, or out fails.
func (s *Service) WatchTo(ctx context.Context, r *apiv1.WatchRequest, out func(*apiv1.WatchResponse) error) error {
	if n := len(r.GetPrefixes()); n == 0 || n > maxWatchPrefixes {
		return BadRequest("want 1 to %d prefixes, not %d", maxWatchPrefixes, n)
	}
	prefixes := make([]string, len(r.GetPrefixes()))
	for i, prefix := range r.GetPrefixes() {
		b, err := s.Open(ctx, prefix)
		if err != nil {
			return err
		}
		b.Close()
		prefixes[i] = b.Prefix
	}
	ctx, cancel := s.UntilStop(ctx)
	defer cancel()
	for CheckSynced(ctx, s.Store, "/") != nil { // the event "synced" would vouch for an empty store
		if err := ctx.Err(); err != nil {
			return streamError(ctx, err)
		}
	}
	w := newWatcher(ctx, s.Store, out)
	w.checkWhole = func() error { return s.checkStillWhole(ctx, prefixes) }
	return streamError(ctx, w.run(crdtstore.WatchOptions{Prefixes: prefixes, Since: r.GetSince(), Values: r.GetValues(), Durable: r.GetDurable()}))
}

const maxWatchPrefixes = 256

// CheckedOps returns the operations of a write, if the caller may make them.
func (s *Service) CheckedOps(ctx context.Context, r *apiv1.BatchRequest) (ops []crdtstore.Op, err error) {
	if put := OnlyPut(r); put != nil { // its errors do not speak of a batch
		ops = make([]crdtstore.Op, 1)
		ops[0], err = OpOfPut(put, s.Now())
	} else {
		ops, err = opsOfBatch(r, s.Now())
	}
	if err != nil {
		return nil, err
	}
	ops[0].Complete = len(ops) > 1 // as if it had a request of its own: a single operation stands for a Put or Delete
	return ops, s.admit(ctx, ops)
}

// OnlyPut returns the put of a write that has no other operation, or nil.
func OnlyPut(r *apiv1.BatchRequest) *apiv1.PutRequest {
	if len(r.GetOps()) != 1 {
		return nil
	}
	return r.GetOps()[0].GetPut()
}
