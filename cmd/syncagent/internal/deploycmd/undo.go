package deploycmd

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/policy"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/cmd/syncagent/internal/writer"
)

type undoOptions struct {
	policyedit.ApplyOptions
	write    writer.Options
	modes    batch.ModeFlags
	giveBack bool
}

// Undo returns the command `syncagent undo`.
func Undo(env *cli.Env) *cobra.Command {
	var o undoOptions
	cmd := &cobra.Command{
		Use:   "undo ID",
		Short: "Take back one change, and leave all others",
		Long: `Take back the change that "syncagent log" lists as ID: its values, services and policy. Show what
that does, and ask. If a later change has touched the same path, service or line, write nothing and
exit with 6. Services and policy need the admin key.`,
		Example: `  # Take a change back, and wait until all hosts have reloaded
  syncagent undo 7c1e90a --wait all`,
		Annotations: cli.Manual("undo.md"),
		RunE:        cli.RunWith(env, runUndo, &o),
	}
	signing.AddAdminKeyFlag(cmd, &o.AdminKey)
	o.Loss.AddFlags(cmd)
	cmd.Flags().Lookup("yes").Usage = "do not ask for confirmation"
	cmd.Flags().Lookup("keep").Usage = "keep the values that others have written by a right that goes"
	cmd.Flags().Lookup("drop").Usage = "accept that those values are lost"
	cmd.Flags().BoolVarP(&o.DryRun, "dry-run", "n", false, "print what would change, but change nothing")
	cmd.Flags().BoolVar(&o.giveBack, "give-back", false, "give back the rights that the change has taken away")
	writer.AddModeFlags(cmd, &o.modes)
	o.write.AddKeyFlag(cmd)
	o.write.AddWaitFlags(env, cmd)
	return cmd
}

// undo is one run of undo. Check fills it and writes nothing; run takes the steps.
type undo struct {
	options     undoOptions
	env         *cli.Env
	once        *cli.Env // for the policy and the services, whose guards run before the question and again when they are signed
	quotedAgent string   // flags that lead a suggested command to the same fleet
	quotedFlags string   // the same for a write, with its key
	change      *change
	later       *later

	values       undoValues
	services     servicesUndo     // nil: the change has none
	policy       *policyedit.Plan // likewise
	policyChange policy.Undo
	recorder     *undoRecorder
}

// servicesUndo takes a services file back. Only the program for Linux has one: see undoservices.go.
type servicesUndo interface {
	outlines() services.Outlines
	check(ctx context.Context, u *undo) error // runs the guards of apply; the methods below need it

	differs() bool
	missingRules() []string
	paths() []string
	print(out *planPrinter)
	split(ctx context.Context, env *cli.Env, steps []*apiv1.LoggedPath) (first, last []*apiv1.LoggedPath)
	publish(ctx context.Context, u *undo, moreFollows bool) error
	await(ctx context.Context, env *cli.Env, write writer.Options) error
}

func runUndo(ctx context.Context, env *cli.Env, args []string, o undoOptions) error {
	w, err := writer.New(ctx, env, o.write)
	if err != nil {
		return err
	}
	w.DryRun = o.DryRun
	u := &undo{options: o, env: env, quotedAgent: writer.SessionOf(env, nil).Flags.Agent}
	u.quotedFlags = o.write.QuotedKeyFlag() + u.quotedAgent
	u.once = env.Aside(withoutRepeats{env.Stderr, map[string]bool{}})
	u.values = undoValues{writer: w, sides: w.NewSides(o.modes)}
	if err := u.check(ctx, args[0]); err != nil {
		return unwritten(ctx, err)
	}
	switch {
	case o.DryRun:
		w.WarnOfModes(ctx, "/", &u.values.modes)
		u.printResult("dry run: nothing changed")
		return nil
	case u.differs():
		err = env.Confirm(o.Loss.Yes(), "undo "+u.change.shortID())
	}
	if api.CodeOf(err) == "usage" { // there is no terminal
		return api.ErrorOf(err).WithHint("add -y; --dry-run only shows what would change")
	}
	if err != nil {
		return err
	}
	if env.Timeout > 0 {
		env.Deadline = time.Now().Add(env.Timeout)
		u.once.Deadline = env.Deadline
	}
	format := env.Format
	env.Format = "" // the steps print no results of their own
	err = u.run(ctx)
	env.Format = format
	if err != nil {
		return u.failure(ctx, err)
	}
	if u.differs() {
		u.printResult(u.change.shortID() + " is undone; to take that back: syncagent undo " + api.ChangeID(u.recorder.id()) + u.quotedFlags)
	} else {
		u.printResult("nothing to do: all is as it was before " + u.change.shortID())
	}
	w.WarnOfModes(ctx, "/", &u.values.modes)
	if err := u.await(ctx); err != nil {
		return err
	}
	return u.values.modes.Err()
}

// unwritten says in the error of a check that nothing was written.
func unwritten(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return err
	}
	e := cli.Classify(ctx, err)
	return e.WithHint("%s", strings.TrimSpace(e.Hint+"\nnothing was changed"))
}

func (u *undo) policyDiffers() bool  { return u.policy != nil && u.policy.Differs }
func (u *undo) servicesDiffer() bool { return u.services != nil && u.services.differs() }

func (u *undo) differs() bool {
	return len(u.values.steps) > 0 || u.policyDiffers() || u.servicesDiffer()
}

func (u *undo) printResult(note string) {
	fields := map[string]any{"part": "result", "undoes": u.change.shortID(), "differs": u.differs(), "id": api.ChangeID(u.recorder.id())}
	u.env.Show(fields, func() { u.env.Note("%s", note) })
}

// failure returns the error of a step, with exit code 8 if an earlier one has changed something.
func (u *undo) failure(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return err
	}
	e := cli.Classify(ctx, err)
	switch {
	case u.recorder.id() == "" && e.Code == api.CodePrecondition:
		return e.WithHint("something has changed since this command looked; run it again\nnothing was changed")
	case u.recorder.id() == "":
		return err
	}
	return api.Errorf("partly", "undid a part, then: %w", err).WithHint("%s", joinHints(e.Hint, "the same command continues with the rest"))
}

// run takes the steps. Rights that return come first, because the rest may need them. Rights that go are taken last, once the hosts
// need them no more. Values and services have the order of apply.
func (u *undo) run(ctx context.Context) error {
	if !u.differs() { // a run of apply may have ended the mark of an earlier undo
		return nil
	}
	if err := u.recorder.markUndone(ctx, u.change); err != nil {
		return err
	}
	u.policy.Confirm()
	policyFirst := u.policyDiffers() && (len(u.policy.Gains()) > 0 || (u.servicesDiffer() && u.addsGroup()))
	if policyFirst {
		if err := u.signPolicy(ctx, u.policy.Begin); err != nil {
			return err
		}
		_ = u.policy.Await(ctx, u.env, true) // a host that lacks it gets it before the writes that need it
	}
	first := u.values.steps
	var last []*apiv1.LoggedPath
	if u.servicesDiffer() {
		first, last = u.services.split(ctx, u.env, first)
	}
	if err := u.writeValues(ctx, first); err != nil {
		return err
	}
	policyLast := u.policyDiffers() && (!policyFirst || u.policy.Unfinished())
	if u.servicesDiffer() {
		if err := u.services.publish(ctx, u, len(last) > 0 || policyLast); err != nil {
			return err
		}
	}
	if err := u.writeValues(ctx, last); err != nil {
		return err
	}
	if policyLast {
		u.letHostsTakeValues(ctx)
		if err := u.signPolicy(ctx, u.policy.Finish); err != nil {
			return err
		}
	}
	return nil
}

// addsGroup reports whether a group returns, which the services may name.
func (u *undo) addsGroup() bool {
	return slices.ContainsFunc(u.policy.Lines, func(line string) bool { return strings.HasPrefix(line, "+ group ") })
}

func (u *undo) signPolicy(ctx context.Context, sign func(context.Context, *cli.Env) error) error {
	if err := u.policy.CheckUndo(ctx, u.quiet(), u.policyChange, u.ownWrites()); err != nil {
		return err
	}
	err := sign(ctx, u.once)
	if u.policy.Signed() {
		u.recorder.signedPolicy(ctx, u.policy.Last())
	}
	return err
}

// await waits for the hosts of --wait. As with `acl apply`, the connected members have to confirm a new policy in any case.
func (u *undo) await(ctx context.Context) error {
	write := u.options.write
	if err := u.values.await(ctx); err != nil {
		return err
	}
	if u.services != nil && write.Wait != "" {
		if err := u.services.await(ctx, u.env, write); err != nil {
			return err
		}
	}
	if u.change.policy == nil || (write.Wait == "" && !u.policyDiffers()) {
		return nil
	}
	return cmp.Or(u.policy, &policyedit.Plan{}).Await(ctx, u.env, write.Wait != "all")
}
