package servicesedit

import (
	"context"
	"maps"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/editor"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/cmd/syncagent/internal/writer"
)

// Edit opens the file in force in an editor, and applies the result.
func Edit(ctx context.Context, env *cli.Env, _ []string, o Options) error {
	if !o.dryRun {
		if _, err := signing.LoadAdmin(ctx, env, o.adminKey); err != nil {
			return err
		}
	}
	w, err := o.writer(ctx, env)
	if err != nil {
		return err
	}
	opened, err := openFile(ctx, env)
	if err != nil {
		return err
	}
	d, err := editor.OpenApplied(env, "the services file", "services.yaml", opened.forEditor(), "syncagent services apply")
	if err != nil {
		return err
	}
	ctx, stop := d.Edit(ctx)
	defer stop()
	var sent delivery
	changed, err := d.Save(ctx, func() (err error) {
		sent, err = saveDraft(ctx, env, o, d, opened.versions)
		return err
	})
	if err != nil || o.dryRun {
		return err
	}
	if !changed {
		sent = opened.expectedBy(w)
		sent.registrations = opened.registrations
	}
	return sent.await(ctx, env)
}

// openedFile is the file that an edit starts from.
type openedFile struct {
	services.Signed                   // its text is empty if nothing has been published yet
	groups          []string          // that have a copy, or had one
	versions        map[string]string // of the copies, by path
	published       published
	registrations   registrations
}

// openFile returns the file in force. It fails if there may be one that it cannot read: the edit would remove all its services.
func openFile(ctx context.Context, env *cli.Env) (f openedFile, err error) {
	f.versions, err = services.AskVersions(ctx, env.Services()) // before the text, so that a file published in between counts as a conflict
	if err != nil {
		return f, err
	}
	policy, err := env.Policy(ctx)
	if err != nil {
		return f, err
	}
	p, err := readPublished(ctx, env, policy)
	if err != nil {
		return f, err
	}
	s := p.inForce(env)
	switch {
	case s != nil:
		f.Signed, f.groups, f.published = *s, p.groups, p
		f.registrations = allRegistrations(s, services.HostsOf(policy))
	case len(p.groups) > 0:
		return f, unsignedError()
	}
	return f, nil
}

// forEditor returns the text to edit. It has the comments of `services show`, because the user may be left with a file to apply later.
func (f *openedFile) forEditor() []byte {
	if len(f.Text) == 0 {
		return nil
	}
	return copyOf(&f.Signed)
}

// expectedBy makes w wait for the file as it was opened.
func (f *openedFile) expectedBy(w *writer.Writer) delivery {
	d := delivery{writer: w, file: &f.Signed}
	for _, group := range f.groups {
		path := services.PathOf(group)
		d.paths = append(d.paths, path)
		version, has := f.versions[path]
		if has {
			w.Expect(path, version)
			d.version = version[:max(0, strings.LastIndexByte(version, '-'))] // without the index
		}
	}
	return d
}

// saveDraft publishes an edited file in place of the copies with these versions.
func saveDraft(ctx context.Context, env *cli.Env, o Options, d *editor.Draft, opened map[string]string) (sent delivery, err error) {
	now, err := services.AskVersions(ctx, env.Services())
	if err != nil {
		return sent, err
	}
	if !maps.Equal(now, opened) {
		return sent, d.Outdated()
	}
	o.Overwrite = true // the user has seen the file in force, and may have deleted the comments that prove it
	r, err := prepare(ctx, env, d.File, o)
	if err != nil {
		return sent, err
	}
	if o.dryRun {
		d.Keep()
		return sent, nil
	}
	r.replaces = opened // the plan takes time, in which somebody may publish
	r.Edition = r.Serial
	sent, err = publish(ctx, env, o, r)
	if api.CodeOf(err) == api.CodePrecondition {
		return sent, d.Outdated()
	}
	return sent, err
}
