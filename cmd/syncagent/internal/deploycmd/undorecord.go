package deploycmd

import (
	"context"
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/client"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/deployrecord"
	"syncagent/internal/record"
)

// undoRecorder stores the record of an undo, which joins its steps to one change and names the change that it takes back. It leaves the
// latest record alone: the deployed commit stays the same. A caller without rights to the records can undo all but a deploy.
type undoRecorder struct {
	env    *cli.Env
	write  writer.Options
	signer *client.Client // nil: no record is stored
	name   deployrecord.Name
	record deployrecord.Record

	written  []string // the versions of all writes so far
	outdated bool     // the run has written something since it stored the record
}

func newUndoRecorder(u *undo) *undoRecorder {
	c := u.change
	r := &undoRecorder{env: u.env, write: u.options.write, name: deployrecord.NoDeploy}
	if c.GetDeploy() != "" {
		r.name = deployrecord.Name(c.GetDeploy())
	}
	r.record = deployrecord.Record{
		Run: deployrecord.RunID(time.Now(), rand.Uint32()), Message: "undo " + c.shortID(), Undoes: c.GetId(), Redo: c.GetUndoes() != "" && !c.GetRedo(),
	}
	return r
}

func (r *undoRecorder) path() string { return r.name.Run(r.record.Run) }

// prepare makes sure of the rights to the record.
func (r *undoRecorder) prepare(ctx context.Context, may rights) error {
	paths := []string{r.path()}
	if r.name != deployrecord.NoDeploy {
		paths = append(paths, r.name.Undone())
	}
	err := may.checkWrite(ctx, paths, false)
	if err == nil {
		_, err = cli.Ask(ctx, r.env, r.env.Agent().KV.Get, &apiv1.GetRequest{Path: r.path()})
	}
	switch code := api.CodeOf(err); {
	case code == api.CodeDenied && r.name == deployrecord.NoDeploy:
		return nil
	case code == api.CodeDenied:
		return api.Errorf(api.CodeDenied, "cannot record this undo, so the next apply would bring the change back: %w", err).
			WithHint("use the key of the deploy, or add the rule `NAME %s rw` with `syncagent acl edit`", r.name.Prefix())
	case err != nil && code != api.CodeNotFound:
		return err
	}
	r.signer, err = r.write.Agent(r.env)
	return err
}

// id returns the ID of the undo as a change, or nothing before its first step.
func (r *undoRecorder) id() string {
	for _, part := range []string{deployrecord.PartValues, deployrecord.PartServices} {
		if i := slices.IndexFunc(r.record.Writes, func(w deployrecord.Write) bool { return w.Part == part }); i >= 0 {
			return idOf(r.record.Writes[i].Version)
		}
	}
	if len(r.record.PolicyHashes) > 0 {
		return r.record.PolicyHashes[0]
	}
	return ""
}

func (r *undoRecorder) ops(of deployrecord.Record) ([]*apiv1.Op, error) {
	value, err := of.Encode()
	lifetime := &apiv1.PutRequest_Ttl{Ttl: durationpb.New(deployrecord.Lifetime)}
	return batch.PutOps(&apiv1.PutRequest{Path: r.path(), Value: value, DefaultMode: true, Expiry: lifetime}), err
}

// store writes the record by itself, even after an interrupt. Without it, the steps are only listed one by one, so a failure ends no undo.
func (r *undoRecorder) store(ctx context.Context) {
	if r.signer == nil {
		return
	}
	ctx, cancel := r.env.WithShortTimeout(context.WithoutCancel(ctx))
	defer cancel()
	ops, err := r.ops(r.record)
	var written *apiv1.WriteResponse
	if err == nil {
		written, err = r.signer.Write(ctx, ops, nil)
	}
	if err != nil {
		r.env.Warn("`syncagent log` will list the steps of this undo one by one: %v", api.ErrorOf(err))
		return
	}
	r.written, r.outdated = append(r.written, written.GetVersion()), false
}

func (r *undoRecorder) add(part, version string, paths int) {
	r.record.Writes = append(r.record.Writes, deployrecord.Write{Part: part, Version: version, Paths: paths})
	r.written, r.outdated = append(r.written, version), true
}

func (r *undoRecorder) published(ctx context.Context, version string, paths int) {
	r.add(deployrecord.PartServices, version, paths)
	r.store(ctx)
}

func (r *undoRecorder) signedPolicy(ctx context.Context, policy *acl.Signed) {
	if !slices.Contains(r.record.Policies, policy.Serial) {
		r.record.Policies = append(r.record.Policies, policy.Serial)
		r.record.PolicyHashes = append(r.record.PolicyHashes, hex.EncodeToString(policy.Hash[:]))
		r.store(ctx)
	}
}

// attachTo makes the record a part of each write that has room for it. The result stores it after any other.
func (r *undoRecorder) attachTo(ctx context.Context, w *writer.Writer) (end func()) {
	attached := 0
	w.Attach = func(paths int, _ bool) ([]*apiv1.Op, error) {
		attached = 0
		if r.signer == nil || paths == record.MaxSlots {
			return nil, nil
		}
		next := r.record
		next.Writes = append(slices.Clone(next.Writes), deployrecord.Write{Part: deployrecord.PartValues, Paths: paths})
		attached = 1
		return r.ops(next)
	}
	w.OnWrite = func(written *apiv1.WriteResponse) {
		r.add(deployrecord.PartValues, written.GetVersion(), int(written.GetPaths())-attached)
		r.outdated, attached = attached == 0, 0
	}
	return func() {
		if r.outdated {
			r.store(ctx)
		}
	}
}

// readUndone returns the undone deploys of a name, and their entry or nil. An invalid list is an empty one.
func readUndone(ctx context.Context, env *cli.Env, name deployrecord.Name) ([]deployrecord.Undone, *apiv1.Entry, error) {
	entry, err := readEntry(ctx, env, name.Undone())
	if err != nil || entry == nil {
		return nil, nil, err
	}
	list, invalid := deployrecord.DecodeUndone(entry.GetValue())
	if invalid != nil {
		env.Warn("%s, which %s wrote, does not count: %v", name.Undone(), authorOf(entry), invalid)
	}
	return list, entry, nil
}

// undoneOf lists what a deploy has done.
func undoneOf(c *change) deployrecord.Undone {
	var items []string
	if p := c.policy; p != nil {
		items = acl.Changes(p.before.File, p.after.File)
	}
	if s := c.services; s != nil {
		items = append(items, s.items()...)
	}
	for _, p := range c.values {
		items = append(items, valueItem(p.GetAfter().GetPath(), p.GetAfter().GetDeleted()))
	}
	u := deployrecord.Undone{ID: c.GetId(), Commit: c.GetCommit(), Writes: c.GetWrites(), More: len(items) > deployrecord.MaxUndoneItems}
	for _, item := range items[:min(len(items), deployrecord.MaxUndoneItems)] {
		u.Items = append(u.Items, deployrecord.Item(item))
	}
	return u
}

func valueItem(at string, deleted bool) string {
	if deleted {
		return "delete " + at
	}
	return "put " + at
}

// markUndone tells later runs of apply of a deploy that is taken back, or that it is back. It comes before all steps, so that it also
// holds for an undo that ends halfway.
func (r *undoRecorder) markUndone(ctx context.Context, c *change) error {
	if r.name == deployrecord.NoDeploy {
		return nil
	}
	list, entry, err := readUndone(ctx, r.env, r.name)
	if err != nil {
		return err
	}
	switch has := slices.ContainsFunc(list, func(u deployrecord.Undone) bool { return u.ID == c.GetId() }); {
	case r.record.Redo:
		list = slices.DeleteFunc(list, func(u deployrecord.Undone) bool { return u.ID == c.GetUndoes() })
	case has:
		return nil
	default:
		list = append(list, undoneOf(c))
	}
	value, err := deployrecord.EncodeUndone(list)
	if err != nil || (entry == nil && len(list) == 0) || slices.Equal(value, entry.GetValue()) {
		return err
	}
	ctx, cancel := r.env.WithShortTimeout(ctx)
	defer cancel()
	put := &apiv1.PutRequest{Path: r.name.Undone(), Value: value, DefaultMode: true, IfVersion: entry.GetVersion(), IfAbsent: entry == nil}
	written, err := r.signer.Write(ctx, batch.PutOps(put), nil)
	r.written = append(r.written, written.GetVersion())
	return err
}
