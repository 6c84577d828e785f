package servicescmd

import (
	"context"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/aclcmd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/cmd/syncagent/internal/services"
	"syncagent/cmd/syncagent/internal/writer"
)

// release is a checked file on its way to the hosts.
type release struct {
	text     []byte
	serial   uint64
	groups   []string          // that get a copy
	rules    []string          // that the policy needs first
	replaces map[string]string // the versions that the copies must still have, by path; nil: it replaces any file
}

func (o applyOptions) writer(ctx context.Context, env *cli.Env) (*writer.Writer, error) {
	options := writer.Options{Wait: o.wait}
	if o.wait != "" {
		options.Stage = "triggered"
	}
	return writer.New(ctx, env, options)
}

// publish signs and writes a file. It fails with CodePrecondition if the copies are not those that the release replaces.
func publish(ctx context.Context, env *cli.Env, o applyOptions, r *release) (sent delivery, err error) {
	admin, err := hostcmd.LoadAdmin(ctx, env, o.adminKey)
	if err != nil {
		return sent, err
	}
	w, err := o.writer(ctx, env)
	if err != nil {
		return sent, err
	}
	if len(r.groups) == 0 {
		env.Note("no group has services: nothing to publish")
		return sent, nil
	}
	if err := aclcmd.AddRules(ctx, env, o.adminKey, r.rules); err != nil {
		return sent, err
	}
	signed := services.Sign(r.text, admin.ID, r.serial, admin.Key)
	value := signed.Encode()
	var ops []*apiv1.Op
	var paths []string
	for _, group := range r.groups {
		put := &apiv1.PutRequest{Path: services.PathOf(group), Value: value}
		if r.replaces != nil {
			put.IfVersion = r.replaces[put.Path]
			put.IfAbsent = put.IfVersion == ""
		}
		paths = append(paths, put.Path)
		ops = append(ops, writer.PutOps(put)...)
	}
	written, err := w.Batch(ctx, ops)
	if api.CodeOf(err) == api.CodeDenied {
		return sent, api.ErrorOf(err).WithHint("this command adds rules only for hosts: a caller with a key of its own needs the rule `NAME %s rw`", api.ServicesPrefix)
	}
	if err != nil {
		return sent, err
	}
	env.Show(map[string]any{"serial": r.serial, "version": written.GetVersion(), "groups": r.groups}, func() {
		env.Note("published the services of %s, with serial %d", strings.Join(r.groups, ", "), r.serial)
	})
	return delivery{w, signed, paths, written.GetVersion()}, nil
}
