//go:build linux && !client

package deploycmd

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/client"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/servicesedit"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/deployrecord"
)

// recorder stores the record of one run: within each write of values, and after each policy and services file. Each time it replaces
// the latest record on condition, so of two overlapping runs on one agent only one continues. Verify finds the rivals on other agents.
type recorder struct {
	*records
	env    *cli.Env
	signer *client.Client
	author string // the peer ID that signs the writes
	record deployrecord.Record

	idle     bool     // the run changes nothing, and only tells the fleet of a newer commit
	stored   []string // the versions of the writes that have stored the record
	outdated bool     // the run has written something since the last of them
}

// paths returns where the record goes.
func (r *recorder) paths() []string {
	paths := []string{r.name.Latest(), r.name.By(r.author)}
	if r.idle {
		return paths
	}
	return append(paths, r.name.Run(r.record.Run))
}

// ops returns the puts of a record, in the order of paths.
func (r *recorder) ops(plain deployrecord.Record) (ops []*apiv1.Op, _ error) {
	for _, at := range r.paths() {
		put, content := &apiv1.PutRequest{Path: at, DefaultMode: true}, plain
		switch at {
		case r.name.Latest():
			content.Lineage = r.latest.Next(r.checkout)
			put.IfVersion = r.expected()
			put.IfAbsent = put.IfVersion == ""
		case r.name.Run(plain.Run):
			put.Expiry = &apiv1.PutRequest_Ttl{Ttl: durationpb.New(deployrecord.Lifetime)}
		}
		var err error
		put.Value, err = content.Encode()
		if err != nil {
			return nil, err
		}
		ops = append(ops, batch.PutOps(put)...)
	}
	return ops, nil
}

// expected returns the version that the latest record has unless another run has come in between.
func (r *recorder) expected() string {
	if len(r.stored) > 0 {
		return r.stored[len(r.stored)-1]
	}
	return r.entry.GetVersion()
}

// store writes the record by itself. It does so even after an interrupt, because the run may have changed something.
func (r *recorder) store(ctx context.Context) error {
	ctx, cancel := r.env.WithShortTimeout(context.WithoutCancel(ctx))
	defer cancel()
	ops, err := r.ops(r.record)
	if err != nil {
		return err
	}
	written, err := r.signer.Write(ctx, ops, nil)
	if api.CodeOf(err) == api.CodePrecondition {
		if r.outdated { // the run's own record still has to name all that it wrote
			_, _ = r.signer.Write(ctx, ops[len(ops)-1:], nil)
		}
		return r.overtaken()
	}
	if err == nil {
		r.wasStored(written)
	}
	return err
}

func (r *recorder) wasStored(by *apiv1.WriteResponse) {
	r.stored = append(r.stored, by.GetVersion())
	r.outdated = false
}

func (r *recorder) overtaken() error {
	return api.Errorf(api.CodePrecondition, "another run has deployed %s meanwhile", r.name).WithHint("apply the newest commit again")
}

// signedPolicy adds a policy to the record.
func (r *recorder) signedPolicy(ctx context.Context, policy *acl.Signed) error {
	if slices.Contains(r.record.Policies, policy.Serial) {
		return nil
	}
	r.record.Policies = append(r.record.Policies, policy.Serial)
	r.record.PolicyHashes = append(r.record.PolicyHashes, hex.EncodeToString(policy.Hash[:]))
	r.outdated = true
	entry, err := readEntry(ctx, r.env, r.name.Latest())
	if err == nil && writeOf(entry.GetVersion()).Compare(r.seen) < 0 { // the policy has made the last record void, which no rival does
		r.entry = entry
	}
	return r.store(ctx)
}

// published adds the write of a services file to the record.
func (r *recorder) published(ctx context.Context, services *servicesedit.Plan) error {
	version, paths := services.Sent()
	r.add(partServices, version, paths)
	return r.store(ctx)
}

func (r *recorder) add(part, version string, paths int) {
	r.record.Writes = append(r.record.Writes, deployrecord.Write{Part: part, Version: version, Paths: paths})
	r.outdated = true
}

// writeWith writes changes of values together with the record. It returns their versions by path, also after an error. A large value
// is a write of its own, so the record goes ahead of it.
func (r *recorder) writeWith(ctx context.Context, w *writer.Writer, changes []importer.Change) (map[string]string, error) {
	if slices.ContainsFunc(changes, importer.Change.IsLarge) {
		r.record.ValuesFollow = true
		if err := r.store(ctx); err != nil {
			return nil, err
		}
	}
	attached := 0
	w.Attach = func(paths int, last bool) ([]*apiv1.Op, error) {
		next := r.record
		next.Writes = append(slices.Clone(next.Writes), deployrecord.Write{Part: partValues, Paths: paths})
		next.ValuesFollow = !last
		attached = len(r.paths())
		return r.ops(next)
	}
	w.OnWrite = func(written *apiv1.WriteResponse) {
		r.add(partValues, written.GetVersion(), int(written.GetPaths())-attached)
		if attached > 0 {
			r.wasStored(written)
			attached = 0
		}
	}
	versions, err := w.WriteChanges(ctx, changes)
	r.record.ValuesFollow = false
	if r.outdated {
		err = cmp.Or(err, r.store(ctx))
	}
	return versions, err
}

// checkLatest fails if another run has stored a record since this one last looked. It guards the writes that cannot hold the record.
func (r *recorder) checkLatest(ctx context.Context) error {
	if r.denied != nil {
		return nil //nolint:nilerr // the records become readable with the new policy, and are checked then
	}
	entry, err := r.env.Newest(ctx, r.name.Latest())
	if err != nil {
		return err
	}
	if writeOf(entry.GetVersion()) != writeOf(r.expected()) {
		return r.overtaken()
	}
	return nil
}

// maxRivals limits the versions of the latest record that verify looks at.
const maxRivals = 100

// verify fails if another run has stored a record without having seen this one. The fleet may then have a mixture of both, whichever
// record has won. Two runs of the same commit do no harm to each other.
func (r *recorder) verify(ctx context.Context) error {
	r.catchUp(ctx, r.env)
	history, err := cli.Ask(ctx, r.env, r.env.Agent().KV.History, &apiv1.HistoryRequest{Path: r.name.Latest(), Limit: maxRivals})
	if err != nil {
		return err
	}
	for _, e := range history.GetEntries() {
		write := writeOf(e.GetVersion())
		if write.Compare(r.seen) <= 0 {
			break
		}
		if slices.ContainsFunc(r.stored, func(own string) bool { return writeOf(own) == write }) {
			continue
		}
		question := &apiv1.HistoryRequest{Path: e.GetPath(), Version: e.GetVersion(), Values: true}
		answer, err := cli.Ask(ctx, r.env, r.env.Agent().KV.History, question)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(answer.GetEntries(), r.agrees) {
			return api.Errorf(api.CodeReplicas, "%s has deployed %s at the same time, so the fleet may have parts of both runs", authorOf(e), r.name).
				WithHint("apply the newest commit again")
		}
	}
	return nil
}

// agrees reports whether an entry has the record of a successor of this run, or of the same files.
func (r *recorder) agrees(e *apiv1.Entry) bool {
	other, err := deployrecord.Decode(e.GetValue())
	same := other.Commit != "" && other.Commit == r.record.Commit && !other.Edited && !r.record.Edited
	return err == nil && (same || other.Follows(r.record.Run))
}
