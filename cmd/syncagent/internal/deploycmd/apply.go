//go:build linux && !client

package deploycmd

import (
	"bytes"
	"cmp"
	"context"
	"path"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/deployrecord"
)

type applyOptions struct {
	policyedit.ApplyOptions
	write       writer.Options
	message     string
	leaveBehind bool
}

// Apply returns the command `syncagent apply`.
func Apply(env *cli.Env) *cobra.Command {
	var o applyOptions
	cmd := &cobra.Command{
		Use:        "apply FILE",
		SuggestFor: []string{"deploy"},
		Short:      "Bring the fleet to the state of a repository",
		Long: `Check all that FILE names, then put it in force: the policy, the values, and the services. Each step
waits for all hosts, and a refusal stops the run. Parts that do not differ are not written, and only
a new policy or services file needs the admin key. "syncagent plan --help" describes FILE.`,
		Example:     `  syncagent apply deploy.yaml`,
		Annotations: cli.Manual("git.md"),
		RunE:        cli.RunWith(env, runApply, &o),
	}
	signing.AddAdminKeyFlag(cmd, &o.AdminKey)
	o.Loss.AddFlags(cmd)
	cmd.Flags().Lookup("yes").Usage = "do not ask for confirmation, and import a directory that is empty or seems to be at the wrong depth"
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false, "deploy an older commit or undone content, and undo changes of the policy and the services that the files have not seen")
	cmd.Flags().BoolVar(&o.leaveBehind, "leave-behind", false, "leave deployed values in the store that FILE no longer selects")
	cmd.Flags().StringVarP(&o.message, "message", "m", "", "record the run with `TEXT` in place of the commit's subject")
	cmd.Flags().StringVar(&o.write.Wait, "wait", "all", "wait for `HOSTS`: all, or connected")
	o.write.AddKeyFlag(cmd)
	return cmd
}

func runApply(ctx context.Context, env *cli.Env, args []string, o applyOptions) error {
	if o.write.Wait != "all" && o.write.Wait != "connected" {
		return cli.Usagef("--wait %q: want all or connected", o.write.Wait)
	}
	if len(o.message) > deployrecord.MaxMessage {
		return cli.Usagef("--message has %d bytes, the limit is %d", len(o.message), deployrecord.MaxMessage)
	}
	if env.Timeout > 0 {
		env.Deadline = time.Now().Add(env.Timeout)
	}
	c, err := newComparison(env, args[0])
	if err != nil {
		return err
	}
	c.confirm(o.Loss.Yes())
	c.quotedFlags = o.write.QuotedKeyFlag() + writer.SessionOf(env, nil).Flags.Agent
	d := &deploy{comparison: c, options: o, env: env, written: map[string]string{}}
	var messages bytes.Buffer // the steps of the policy and the services print their own again
	if err := d.check(ctx, env.Aside(&messages)); err != nil {
		_, _ = messages.WriteTo(env.Stderr)
		_, _ = d.remarks.WriteTo(env.Stderr)
		return unwritten(ctx, err)
	}
	c.warnOfDrift(env)
	d.report = newReport(c)
	format := env.Format
	env.Format = "" // the steps print no results of their own
	err = d.run(ctx)
	d.forgetUndone(ctx)
	env.Format = format
	return d.report.end(ctx, env, err)
}

// deploy is one run of apply.
type deploy struct {
	*comparison
	options   applyOptions
	env       *cli.Env
	report    *report
	recorder  *recorder // nil: the run writes nothing
	publishes bool      // the services file is to be signed

	remarks bytes.Buffer      // of the comparison of the values, which a run with nothing to write leaves out
	written map[string]string // the versions of the values that this run has put or deleted, by path
	waits   []wait
}

// check runs the guards of all steps, and makes sure of the keys and rights that they need.
func (d *deploy) check(ctx context.Context, env *cli.Env) error {
	o := d.options
	signer, err := o.write.Agent(env)
	if err != nil {
		return err
	}
	if err := d.records.read(ctx, env); err != nil {
		return err
	}
	if err := d.comparePolicy(ctx, env, o.ApplyOptions); err != nil {
		return err
	}
	may := rights{env: env, next: d.policy.Next(env), write: o.write}
	d.mayDefer = func(prefixes ...string) bool { return may.bringsRead(ctx, prefixes) }
	d.agentRule = d.policy == nil && !env.IsRemote() && o.write.Key == ""
	if err := d.compareServices(ctx, env, o.ApplyOptions); err != nil {
		return err
	}
	if err := d.compareValues(ctx, writer.SessionOf(env.Aside(&d.remarks), signer), nil); err != nil {
		return err
	}
	if err := d.checkRecord(ctx, env, o.Overwrite, o.leaveBehind); err != nil {
		return err
	}
	if err := cmp.Or(slices.Concat(d.outdated, d.refusals)...); err != nil {
		return err
	}
	if err := d.checkAdminKey(ctx, env); err != nil {
		return err
	}
	var paths []string
	for _, v := range d.values {
		paths = append(paths, v.Paths()...)
	}
	if d.publishes && !d.agentRule {
		paths = append(paths, d.services.Paths...)
	}
	if err := may.checkWrite(ctx, paths, d.policyDiffers()); err != nil {
		return err
	}
	if err := d.prepareRecord(ctx, may, signer); err != nil {
		return err
	}
	if !d.policyDiffers() {
		return nil
	}
	registrations, err := d.policy.CheckLosses(ctx, env)
	if err != nil {
		return err
	}
	return may.checkUnregister(ctx, registrations)
}

// checkAdminKey fails if something has to be signed, and the key is missing. With the key, hosts that have refused the services file in
// force try it again, as after `services apply`.
func (d *deploy) checkAdminKey(ctx context.Context, env *cli.Env) error {
	needed := d.policyDiffers() || d.servicesDiffer()
	refused := d.services != nil && d.services.Refused && !d.isOlder()
	if !needed && !refused {
		return nil
	}
	_, err := signing.LoadAdmin(ctx, env, d.options.AdminKey)
	d.publishes = d.servicesDiffer() || (refused && err == nil)
	if err == nil || !needed {
		return nil
	}
	e := cli.Classify(ctx, err)
	part := partServices
	if d.policyDiffers() {
		part = partPolicy
	}
	return api.Errorf(e.Code, "a change of the %s needs the admin key: %w", part, err).WithHint("%s", e.Hint)
}

// run takes the steps. The policy comes first, because it brings the rights and groups for the rest. Values precede the services, whose
// trial needs them, and those that the old services need are deleted afterwards. Parts that are stored already are awaited last: hosts
// may refuse them until another part has repaired the cause.
func (d *deploy) run(ctx context.Context) error {
	if err := d.beginRecord(ctx); err != nil {
		return err
	}
	if d.policyDiffers() {
		if err := d.putPolicy(ctx, d.policy.Begin); err != nil {
			return err
		}
	}
	if err := d.compareDeferred(ctx); err != nil {
		return err
	}
	first, last := d.splitChanges(ctx)
	if len(first.changes)+len(last.changes) > 0 {
		_, _ = d.remarks.WriteTo(d.env.Stderr)
	}
	if err := d.putValues(ctx, first, d.services.Replaces); err != nil {
		return err
	}
	if err := d.putServices(ctx); err != nil {
		return err
	}
	if err := d.putValues(ctx, last, func(string) bool { return false }); err != nil {
		return err
	}
	if d.policy.Unfinished() {
		if err := d.putPolicy(ctx, d.policy.Finish); err != nil {
			return err
		}
		d.report.policy.State = applied
	}
	if err := d.awaitRest(ctx); err != nil {
		return err
	}
	if d.policy != nil && !d.policy.Differs {
		if err := d.report.policy.awaited(d.awaitPolicy(ctx)); err != nil {
			return err
		}
	}
	if err := d.verify(ctx); err != nil {
		return err
	}
	if d.recorder != nil {
		if err := d.recorder.verify(ctx); err != nil {
			return err
		}
	}
	return d.policy.EndRegistrations(ctx, d.env)
}

// splitChanges returns the write before the services, and the changes that have to wait for them. A delete that makes room for a put,
// as when a file becomes a directory, cannot wait.
func (d *deploy) splitChanges(ctx context.Context) (first, last step) {
	var deletes []string
	puts, parents := map[string]bool{}, map[string]bool{}
	for _, v := range d.values {
		for _, c := range v.Changes {
			if c.Put == nil {
				deletes = append(deletes, c.Path)
				continue
			}
			puts[c.Path] = true
			for _, dir := range parentsOf(c.Path) {
				parents[dir] = true
			}
		}
	}
	makesRoom := func(at string) bool {
		return parents[at] || slices.ContainsFunc(parentsOf(at), func(dir string) bool { return puts[dir] })
	}
	needed := d.services.Needed(ctx, d.env, slices.DeleteFunc(deletes, makesRoom))
	occupied := d.services.Occupied()
	waits := func(c importer.Change) bool { return needed[c.Path] || (c.Put != nil && occupied(c.Path)) }
	return d.stepOf(func(c importer.Change) bool { return !waits(c) }), d.stepOf(waits)
}

func parentsOf(at string) (dirs []string) {
	for dir := path.Dir(at); dir != "/"; dir = path.Dir(dir) {
		dirs = append(dirs, dir)
	}
	return dirs
}

func (d *deploy) putPolicy(ctx context.Context, sign func(context.Context, *cli.Env) error) error {
	line := d.report.policy
	if err := d.recorder.checkLatest(ctx); err != nil {
		return err
	}
	if err := sign(ctx, d.env); err != nil {
		if d.policy.Signed() {
			line.State, line.Written = partly, true
		}
		_ = d.recordPolicy(ctx) // the step may have signed before it failed, and its error matters more
		return err
	}
	before := *line
	line.wrote()
	if err := d.recordPolicy(ctx); err != nil {
		return err
	}
	err := line.awaited(d.awaitPolicy(ctx))
	switch {
	case api.CodeOf(err) == api.CodePrecondition: // another policy has won
		*line = before
	case err == nil && d.policy.Unfinished():
		line.State = partly
	}
	return err
}

func (d *deploy) awaitPolicy(ctx context.Context) error {
	return d.policy.Await(ctx, d.env, d.options.write.Wait == "connected")
}

func (d *deploy) putServices(ctx context.Context) error {
	if d.services == nil {
		return nil
	}
	o, line := d.options, d.report.services
	if d.publishes {
		if err := d.recorder.checkLatest(ctx); err != nil {
			return err
		}
		if err := d.services.Publish(ctx, d.env, o.write, o.AdminKey, o.Overwrite); err != nil {
			return err
		}
		line.wrote()
		if err := d.recorder.published(ctx, d.services); err != nil {
			return err
		}
	}
	return line.awaited(d.services.Await(ctx, d.env, o.write, d.hasNews()))
}

// hasNews reports whether the run changes something that no earlier run was meant to. One of the deployed commit only completes or repairs it.
func (d *deploy) hasNews() bool {
	r := d.records
	return d.differs() && (r.relation() != deployrecord.Same || r.latest.Edited || d.edited())
}
