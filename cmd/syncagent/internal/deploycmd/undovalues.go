package deploycmd

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// undoValues takes back the values of a change, under the rules of restore.
type undoValues struct {
	writer *writer.Writer
	sides  *writer.Sides
	modes  writer.RestoredModes

	steps   []*apiv1.LoggedPath // the paths to write
	back    []*apiv1.LoggedPath // those that need no write
	own     []string            // registrations and locks, which stay as they are
	written []string            // the paths that this run has written, and that no step has waited for
}

// plan sorts the paths of a change, and returns those that later changes have touched.
func (v *undoValues) plan(paths []*apiv1.LoggedPath, l *later) (clashes []clash) {
	for _, p := range paths {
		at, now := p.GetAfter().GetPath(), newest(p)
		inTheWay := slices.IndexFunc(p.GetLater(), func(e *apiv1.Entry) bool { return l.counts(idOf(e.GetVersion())) })
		isBack := p.GetIsBefore() || (now.GetDeleted() && target(p).GetDeleted()) // the record of an undo alone proves nothing
		switch {
		case isLeftToHost(p):
			v.own = append(v.own, at)
		case inTheWay >= 0 && isBack && l.isUndo(idOf(p.GetLater()[inTheWay].GetVersion())):
			v.back = append(v.back, p)
		case inTheWay >= 0:
			clashes = append(clashes, clash{at, idOf(p.GetLater()[inTheWay].GetVersion())})
		case !p.GetIsAfter():
			clashes = append(clashes, clash{at, idOf(now.GetVersion())})
		case p.GetIsBefore():
			v.back = append(v.back, p)
		case p.GetBeforeIsOwn() && now.GetDeleted():
			v.own = append(v.own, at)
		default:
			v.steps = append(v.steps, p)
		}
	}
	return clashes
}

// isLeftToHost reports whether a change has deleted a registration or a lock, or has replaced one that its host has written again. There
// is nothing to write, so neither the renewals since then nor the end of their history stand in the way.
func isLeftToHost(p *apiv1.LoggedPath) bool {
	return p.GetBeforeIsOwn() && (p.GetAfter().GetDeleted() || (len(p.GetLater()) > 0 && newest(p).GetRegistration()))
}

// target returns the version that a path gets, which is deleted if its earlier value has expired, or must not return.
func target(p *apiv1.LoggedPath) *apiv1.Entry {
	before := p.GetBefore()
	if expired := before.GetExpires() != nil && !before.GetExpires().AsTime().After(time.Now()); expired || p.GetBeforeIsOwn() {
		return &apiv1.Entry{Path: before.GetPath(), Deleted: true}
	}
	return before
}

func (v *undoValues) paths() (paths []string) {
	for _, p := range v.steps {
		paths = append(paths, p.GetAfter().GetPath())
	}
	return paths
}

func (v *undoValues) print(ctx context.Context, out *planPrinter) error {
	for _, p := range v.steps {
		if err := out.versions(ctx, p, newest(p), target(p)); err != nil {
			return err
		}
	}
	for _, p := range v.steps {
		if e := target(p); !e.GetDeleted() && filemode.Private(e.GetMode()) {
			out.env.Warn("the private value of %s from %s returns", e.GetPath(), cli.TimeOf(e.GetHlc()))
		}
	}
	if len(v.own) > 0 {
		out.env.Warn("registrations and locks do not return, because only their hosts write them: %s", cli.Some(v.own))
	}
	return nil
}

// check runs the guards of restore.
func (v *undoValues) check(ctx context.Context, env *cli.Env) error {
	if len(v.own) > 0 && len(v.steps)+len(v.back) == 0 {
		return api.Errorf(api.CodePrecondition, "the change has touched only registrations or locks").
			WithHint("a running host writes its own again; `syncagent status` there shows them")
	}
	for _, p := range v.steps {
		if err := v.sides.Add(ctx, env, target(p)); err != nil {
			return err
		}
	}
	if err := cmp.Or(v.sides.Finish(ctx), v.sides.Refusal()); err != nil {
		return err
	}
	for _, p := range slices.Concat(v.steps, v.back) {
		if _, flagged := v.sides.Put(target(p)); !flagged && !target(p).GetDeleted() {
			v.modes.Add(target(p))
		}
	}
	return nil
}

// maxOneWrite is how many bytes of values undo sends in one write. It leaves room for paths and the record.
const maxOneWrite = record.MaxWriteBytes - 2<<20

// writeValues sends the earlier values as one write, up to the limits of a write. A large value goes ahead in a write of its own.
func (u *undo) writeValues(ctx context.Context, steps []*apiv1.LoggedPath) error {
	steps, err := u.withoutVoided(ctx, steps)
	if err != nil {
		return err
	}
	v, w := &u.values, u.values.writer
	defer u.recorder.attachTo(ctx, w)()
	var small []*apiv1.LoggedPath
	size := int64(0)
	for _, p := range steps {
		if e := target(p); e.GetLarge() {
			err = u.env.Download(ctx, e.GetPath(), e.GetVersion(), func(_ *apiv1.Entry, content io.Reader) error {
				_, err := w.PutLarge(ctx, v.op(p).GetPut(), content, len(steps) == 1)
				return err
			})
		} else {
			small, size = append(small, p), size+e.GetSize()
		}
		if err != nil {
			return err
		}
		v.written = append(v.written, p.GetAfter().GetPath())
	}
	if len(small) > 0 && len(small) <= record.MaxSlots && size <= maxOneWrite {
		var ops []*apiv1.Op
		err = u.eachOp(ctx, small, func(op *apiv1.Op) error { ops = append(ops, op); return nil })
		if err == nil {
			_, err = w.Batch(ctx, ops)
		}
		if api.CodeOf(err) != api.CodeTooLarge { // long paths can fill a block
			return err
		}
	}
	err = u.eachOp(ctx, small, func(op *apiv1.Op) error {
		return w.Add(ctx, op.GetPut().GetPath()+op.GetDelete().GetPath(), len(op.GetPut().GetValue()), op)
	})
	if err != nil {
		return err
	}
	return w.Finish(ctx)
}

// eachOp calls fn with the operation for each path, and its value. The deletes come last: no file may go before its replacement is there.
func (u *undo) eachOp(ctx context.Context, steps []*apiv1.LoggedPath, fn func(*apiv1.Op) error) (err error) {
	var deletes []*apiv1.Op
	for _, p := range steps {
		op := u.values.op(p)
		if op.GetPut() == nil {
			deletes = append(deletes, op)
			continue
		}
		op.GetPut().Value, err = download(ctx, u.env, p.GetBefore())
		if err == nil {
			err = fn(op)
		}
		if err != nil {
			return err
		}
	}
	for _, op := range deletes {
		if err := fn(op); err != nil {
			return err
		}
	}
	return nil
}

// op returns the operation for a path, without its value. It replaces only the version that the check has seen.
func (v *undoValues) op(p *apiv1.LoggedPath) *apiv1.Op {
	e, now := target(p), newest(p)
	seen := now.GetVersion()
	if now.GetDeleted() || (now.GetExpires() != nil && now.GetExpires().AsTime().Before(time.Now())) {
		seen = ""
	}
	if e.GetDeleted() {
		op := batch.DeleteOp(e.GetPath())
		op.GetDelete().IfVersion = seen
		return op
	}
	put, flagged := v.sides.Put(e)
	put.DefaultMode = e.Mode == nil && !flagged
	put.IfVersion, put.IfAbsent = seen, seen == ""
	return batch.PutOps(put)[0]
}

// withoutVoided leaves out the paths that have gone back already, because the earlier policy has made the change void.
func (u *undo) withoutVoided(ctx context.Context, steps []*apiv1.LoggedPath) (rest []*apiv1.LoggedPath, _ error) {
	if u.policy == nil || !u.policy.Signed() || !u.policy.ChangesValues {
		return steps, nil
	}
	for _, p := range steps {
		now, err := u.env.Newest(ctx, p.GetAfter().GetPath())
		if err != nil {
			return nil, err
		}
		if e := target(p); now.GetVersion() == e.GetVersion() || (now == nil && e.GetDeleted()) {
			u.values.back = append(u.values.back, p)
		} else {
			rest = append(rest, p)
		}
	}
	return rest, nil
}

// letHostsTakeValues gives the connected hosts time for the values so far. They may refuse them until the next step has changed their
// checks, so only the wait at the end judges.
func (u *undo) letHostsTakeValues(ctx context.Context) {
	paths, env := u.values.written, u.quiet()
	u.values.written = nil
	w, err := writer.New(ctx, env, writer.Options{Wait: "connected"})
	if err != nil || len(paths) == 0 {
		return
	}
	for some := range slices.Chunk(paths, batch.MaxPaths) {
		_ = w.ExpectListed(ctx, &apiv1.ListRequest{Paths: some}, func(*apiv1.Entry) bool { return true })
	}
	w.MayBeAlone = true
	_ = w.AwaitHosts(ctx)
}

// await waits for the values that this run has written, and for those that an earlier one has.
func (v *undoValues) await(ctx context.Context) error {
	if len(v.steps)+len(v.back) == 0 {
		return nil
	}
	for _, deleted := range []bool{false, true} {
		for _, p := range v.back {
			switch now := newest(p); {
			case now.GetDeleted() != deleted || now.GetExpires() != nil || slices.Contains(v.steps, p):
			case deleted:
				v.writer.ExpectDeleted(now.GetPath(), now.GetVersion())
			default:
				v.writer.Expect(now.GetPath(), now.GetVersion())
			}
		}
	}
	return v.writer.Await(ctx)
}
