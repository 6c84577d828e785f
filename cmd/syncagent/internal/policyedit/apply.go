package policyedit

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
)

// ApplyOptions are the flags of Apply, Edit and Revert.
type ApplyOptions struct {
	AdminKey  string
	Loss      lossOptions
	merge     bool // only of apply and edit
	Overwrite bool // only of apply
	DryRun    bool // only of apply
}

// AddFlags adds the flags that the commands with these options share.
func (o *ApplyOptions) AddFlags(cmd *cobra.Command) {
	signing.AddAdminKeyFlag(cmd, &o.AdminKey)
	o.Loss.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.merge, "merge", false, "resolve all forks of the policy, even if the file lacks some of their changes")
}

// Apply puts a policy file in force.
func Apply(ctx context.Context, env *cli.Env, args []string, o ApplyOptions) error {
	if args[0] == "-" && o.AdminKey == "-" {
		return cli.Usagef("FILE and --admin-key cannot both be standard input")
	}
	file, err := o.readFile(env, args[0])
	if err != nil {
		return err
	}
	if o.DryRun {
		return dryRun(ctx, env, file, o)
	}
	_, err = o.applyFile(ctx, env, file, run{})
	return err
}

// readFile returns the edit for a policy file, or for standard input with the name -.
func (o ApplyOptions) readFile(env *cli.Env, name string) (f policy.File, err error) {
	f = policy.File{Name: name, OnLoss: o.Loss.onLoss(), Merge: o.merge, Overwrite: o.Overwrite}
	if name == "-" {
		f.Name = "standard input"
	}
	f.Text, err = signing.ReadPolicy(env, name)
	return f, err
}

// applyFile puts a file in force.
func (o ApplyOptions) applyFile(ctx context.Context, env *cli.Env, file policy.File, r run) (outcome, error) {
	r.yes = o.Loss.yes
	out, err := r.apply(ctx, env, o.AdminKey, file)
	if err == nil || out.signed != nil {
		reportClosed(env, out.Closed, "a revoked host", o.AdminKey, false)
	}
	return out, err
}

// dryRun is `acl apply --dry-run`: it runs all guards, and prints the lines and rights that would change.
func dryRun(ctx context.Context, env *cli.Env, file policy.File, o ApplyOptions) error {
	plan, err := o.rehearse(ctx, env, file)
	if err != nil {
		return err
	}
	if plan.Text == nil {
		env.Note("nothing to change")
		return nil
	}
	changes, err := plan.Changes(ctx)
	if err != nil {
		return err
	}
	for _, d := range differencesOf(changes.Lines, changes.Rights) {
		d.show(env)
	}
	reportClosed(env, plan.Closed, "a revoked host", o.AdminKey, true)
	env.Note("dry run: nothing changed")
	return nil
}

// rehearse plans an edit and shows the plan, without the admin key.
func (o ApplyOptions) rehearse(ctx context.Context, env *cli.Env, edit policy.Edit) (*policy.Plan, error) {
	base, err := loadWithoutKey(ctx, env)
	if err != nil {
		return nil, cli.NeedsRead(err, "/")
	}
	plan, err := consent{yes: o.Loss.yes, dryRun: true}.plan(ctx, env, base, edit)
	return plan, cli.NeedsRead(err, "/")
}

// loadWithoutKey returns what a change starts from that is not to be signed.
func loadWithoutKey(ctx context.Context, env *cli.Env) (*policy.Base, error) {
	network, err := signing.FindNetwork(ctx, env)
	if err != nil {
		return nil, err
	}
	return policy.Load(ctx, agent{env}, policy.Signer{Network: network.ID, Admins: network.Admins})
}
