package server

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
)

// kv serves the KV service. The store signs writes as this agent and judges this agent by the policy; callers are judged
// here.
type kv struct {
	Options
	store Store           // which its calls read: that of Options, or its Files
	stop  context.Context //nolint:containedctx // ends all streams when the agent stops; it is no request's context

	direct bool // the agent itself calls, and only the store judges: see Direct
}

func (k *kv) Put(ctx context.Context, r *connect.Request[apiv1.PutRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	op, err := opOfPut(r.Msg, k.Now())
	if err != nil {
		return nil, err
	}
	return respond(k.write(ctx, []crdtstore.Op{op}))
}

func (k *kv) Delete(ctx context.Context, r *connect.Request[apiv1.DeleteRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	op, err := opOfDelete(r.Msg)
	if err != nil {
		return nil, err
	}
	return respond(k.write(ctx, []crdtstore.Op{op}))
}

func (k *kv) Batch(ctx context.Context, r *connect.Request[apiv1.BatchRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	ops, err := opsOfBatch(r.Msg, k.Now())
	if err != nil {
		return nil, err
	}
	return respond(k.write(ctx, ops))
}

func (k *kv) write(ctx context.Context, ops []crdtstore.Op) (*apiv1.WriteResponse, error) {
	v, err := k.commit(ctx, ops)
	if err != nil {
		return nil, err
	}
	return writeResponse(v, ops), nil
}

func writeResponse(v record.Version, ops []crdtstore.Op) *apiv1.WriteResponse {
	return &apiv1.WriteResponse{Version: v.WriteString(), Hlc: v.HLC.String(), Paths: int64(len(ops))}
}

// mayCommit refuses a caller that may not write, before its value comes.
func (k *kv) mayCommit(ctx context.Context, ops []crdtstore.Op) error {
	p := k.store.Policy()
	if err := access.CallerOf(ctx).CheckWrite(p, ops); err != nil {
		return err
	}
	for i := range ops {
		if !p.MayWritePath(k.Self, ops[i].Path) {
			return fmt.Errorf("write %s: %w", ops[i].Path, crdtstore.ErrDenied)
		}
	}
	return nil
}

// commit is the only way of callers to the store's Write, as Many is to WriteEach. Both check the caller's rights.
func (k *kv) commit(ctx context.Context, ops []crdtstore.Op) (record.Version, error) {
	if err := access.CallerOf(ctx).CheckWrite(k.store.Policy(), ops); err != nil {
		return record.Version{}, err
	}
	return k.store.Write(ctx, ops)
}

// get reads one path for a caller, if that may.
func (k *kv) get(ctx context.Context, path string, value bool) (crdtstore.Item, error) {
	snap, err := k.readable(ctx, path)
	if err != nil {
		return crdtstore.Item{}, err
	}
	defer snap.Close()
	return snap.Get(path, value)
}

// readable opens a snapshot for reading one path, if the caller may.
func (k *kv) readable(ctx context.Context, path string) (Snapshot, error) {
	if err := record.CheckPath(path); err != nil {
		return nil, err
	}
	if k.direct {
		return k.store.Snapshot()
	}
	p := k.store.Policy()
	if p == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	if record.Reserved(path) || !k.reads(ctx, p, path) {
		return nil, access.CallerOf(ctx).Denied("read " + path)
	}
	return k.store.Snapshot()
}

// reads reports whether both the caller and this agent may read a path or all below a prefix.
func (k *kv) reads(ctx context.Context, p *acl.Policy, path string) bool {
	return p.MayReadPath(k.Self, path) && access.CallerOf(ctx).MayRead(p, path)
}

func (k *kv) Get(ctx context.Context, r *connect.Request[apiv1.GetRequest]) (*connect.Response[apiv1.GetResponse], error) {
	item, err := k.get(ctx, r.Msg.GetPath(), !r.Msg.GetWithoutValue())
	if err != nil {
		return nil, err
	}
	if item.Chunks != nil && !r.Msg.GetWithoutValue() {
		return nil, tooLargeFor(&item)
	}
	l := labels{policy: k.store.Policy()}
	e := l.entry(&item)
	if e.Value == nil && !r.Msg.GetWithoutValue() {
		e.Value = []byte{} // an empty value is there, and says so
	}
	return connect.NewResponse(&apiv1.GetResponse{Entry: e}), nil
}

func (k *kv) Watch(ctx context.Context, r *connect.Request[apiv1.WatchRequest], stream *connect.ServerStream[apiv1.WatchResponse]) error {
	return k.watch(ctx, r.Msg, stream.Send)
}

// watch checks a request and hands its events to out until ctx ends, the agent stops, or out fails.
func (k *kv) watch(ctx context.Context, r *apiv1.WatchRequest, out func(*apiv1.WatchResponse) error) error {
	if n := len(r.GetPrefixes()); n == 0 || n > maxWatchPrefixes {
		return badRequest("want 1 to %d prefixes, not %d", maxWatchPrefixes, n)
	}
	prefixes := make([]string, len(r.GetPrefixes()))
	for i, prefix := range r.GetPrefixes() {
		b, err := k.open(ctx, prefix)
		if err != nil {
			return err
		}
		b.Close()
		prefixes[i] = b.prefix
	}
	ctx, cancel := k.streaming(ctx)
	defer cancel()
	w := newWatcher(ctx, k.store, out)
	return streamError(ctx, w.run(crdtstore.WatchOptions{Prefixes: prefixes, Since: r.GetSince(), Values: r.GetValues(), Durable: r.GetDurable()}))
}

const maxWatchPrefixes = 256

// Known reports whether this agent knows versions. Those that the caller may not read count as withdrawn.
func (k *kv) Known(ctx context.Context, r *connect.Request[apiv1.KnownRequest]) (*connect.Response[apiv1.KnownResponse], error) {
	asked := r.Msg.GetVersions()
	if len(asked) > api.MaxKnown {
		return nil, badRequest("versions: want at most %d, not %d", api.MaxKnown, len(asked))
	}
	p := k.store.Policy()
	if p == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	answers, err := k.known(ctx, p, asked)
	return respond(&apiv1.KnownResponse{Answers: answers}, err)
}

func (k *kv) known(ctx context.Context, p *acl.Policy, asked []*apiv1.KnownRequest_Version) (answers []*apiv1.KnownResponse_Answer, err error) {
	snap, err := k.store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	l := labels{policy: p}
	for _, a := range asked {
		path := a.GetPath()
		if err := record.CheckPath(path); err != nil {
			return nil, err
		}
		v, noIndex, err := record.ParseVersion(a.GetVersion())
		if err != nil || noIndex {
			return nil, badRequest("version of %s: want one with its index", path)
		}
		answer, err := k.answer(snap, &l, path, v, k.direct || !record.Reserved(path) && k.reads(ctx, p, path))
		if err != nil {
			return nil, err
		}
		answers = append(answers, answer)
	}
	return answers, ctx.Err()
}

// answer is about one version. Reads: the caller may read the path.
func (k *kv) answer(snap Snapshot, l *labels, path string, v record.Version, reads bool) (*apiv1.KnownResponse_Answer, error) {
	outcome, err := snap.Outcome(path, v, reads)
	answer := &apiv1.KnownResponse_Answer{
		Known: outcome != crdtstore.OutcomePending, Withdrawn: outcome == crdtstore.OutcomeWithdrawn, None: outcome == crdtstore.OutcomeNone, TakenBack: outcome == crdtstore.OutcomeTakenBack,
	}
	if err != nil || !reads || !answer.Known {
		return answer, err
	}
	shown, _, err := snap.Shown(path)
	if err != nil || shown.IsZero() {
		return answer, err
	}
	item, err := snap.Version(path, shown)
	if err != nil && !errors.Is(err, crdtstore.ErrNotFound) {
		return nil, err
	}
	if item.Deleted {
		answer.Deleted = l.entry(&item)
	}
	return answer, nil
}
