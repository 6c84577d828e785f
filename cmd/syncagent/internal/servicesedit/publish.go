package servicesedit

import (
	"context"
	"fmt"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/edition"
	"syncagent/internal/record"
)

// release is a checked file on its way to the hosts.
type release struct {
	edition.Mark
	same     *services.Signed  // the file in force, if it has this text and no host needs to try it again
	groups   []string          // that get a copy
	rules    []string          // that the policy needs first
	replaces map[string]string // the versions that the copies must still have, by path; nil: it replaces any file

	templates     templates
	registrations registrations
}

func (o Options) writer(ctx context.Context, env *cli.Env) (*writer.Writer, error) {
	w, err := writer.New(ctx, env, writer.Options{Wait: o.wait, Key: o.key})
	if err != nil {
		return nil, err
	}
	w.RequireMirrors(defaultWait)
	return w, nil
}

// publish signs and writes a file, unless that would bring nothing new. It fails with CodePrecondition if the copies are not those that the release replaces.
func publish(ctx context.Context, env *cli.Env, o Options, r *release) (sent delivery, err error) {
	admin, err := signing.LoadAdmin(ctx, env, o.adminKey)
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
	if err := policyedit.AddRules(ctx, env, o.adminKey, r.rules); err != nil {
		return sent, err
	}
	if r.same != nil && r.same.Admin == record.KeyOf(admin.Key) && r.replaces != nil {
		opened := openedFile{Signed: *r.same, groups: r.groups, versions: r.replaces}
		sent = opened.expectedBy(w)
		sent.registrations = r.registrations
		showPublished(env, sent, r.groups, "the services file is unchanged: nothing to publish")
		return sent, nil
	}
	signed := services.Sign(r.After(r.Body), admin.ID, r.Serial, admin.Key)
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
		ops = append(ops, batch.PutOps(put)...)
	}
	written, err := w.Batch(ctx, ops)
	if api.CodeOf(err) == api.CodeDenied {
		return sent, api.ErrorOf(err).WithHint("this command adds rules only for hosts: a caller with a key of its own needs the rule `NAME %s rw`", api.ServicesPrefix)
	}
	if err != nil {
		return sent, err
	}
	sent = delivery{writer: w, file: signed, paths: paths, version: written.GetVersion(), templates: r.templates, registrations: r.registrations}
	showPublished(env, sent, r.groups, fmt.Sprintf("published the services of %s, with serial %d", strings.Join(r.groups, ", "), r.Serial))
	return sent, nil
}

// showPublished prints the result of the command.
func showPublished(env *cli.Env, d delivery, groups []string, note string) {
	env.Show(map[string]any{"serial": d.file.Serial, "version": d.version, "groups": groups}, func() { env.Note("%s", note) })
}
