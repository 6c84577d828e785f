package policyedit

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/edition"
	"syncagent/internal/record"
)

// ApplyOptions are the flags of Apply, Edit and Revert.
type ApplyOptions struct {
	AdminKey  string
	Loss      lossOptions
	merge     bool // only of apply and edit
	Overwrite bool // only of apply
	DryRun    bool // only of apply
	strict    bool // see change.strict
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
	file, err := readFile(env, args[0])
	if err != nil {
		return err
	}
	if o.DryRun {
		return dryRun(ctx, env, file, o)
	}
	_, err = applyFile(ctx, env, file, o, func(*change) error { return nil })
	return err
}

// policyFile is a text that somebody wrote.
type policyFile struct {
	name string // for messages
	text []byte
}

// readFile reads a policy file, or standard input for the name -.
func readFile(env *cli.Env, name string) (f policyFile, err error) {
	f.name = name
	if name == "-" {
		f.name = "standard input"
	}
	f.text, err = signing.ReadPolicy(env, name)
	return f, err
}

// applyFile puts a file in force, unless checkBase refuses the policy that it would replace. It returns the change that was made.
func applyFile(ctx context.Context, env *cli.Env, file policyFile, o ApplyOptions, checkBase func(*change) error) (last *change, err error) {
	err = applyPolicy(ctx, env, o.AdminKey, guardServices(env, o.Loss.drop, guardLoss(env, o.Loss)), func(p *change) ([]byte, error) {
		last = p
		if err := checkBase(p); err != nil {
			return nil, err
		}
		return p.fromFile(ctx, env, file, o)
	})
	if err == nil {
		reportClosed(env, last.closed, "a revoked host", o.AdminKey, false)
	}
	return last, err
}

// fromFile is the edit that replaces the text in force by a file.
func (p *change) fromFile(ctx context.Context, env *cli.Env, file policyFile, o ApplyOptions) ([]byte, error) {
	name, text := file.name, file.text
	p.merge, p.strict = mergeComplete, o.strict
	if o.merge {
		p.merge = mergeAll
	}
	completed, err := p.prepare(ctx, env, name, text)
	if err != nil {
		return nil, err
	}
	p.completed = completed
	next, err := acl.Parse(completed)
	if err != nil {
		return nil, err
	}
	if !o.Overwrite {
		p.outdated = p.refuseOutdated(ctx, env, name, text, next)
	}
	if p.outdated != nil && (!p.blind || api.CodeOf(p.outdated) != api.CodePrecondition) {
		return nil, p.outdated
	}
	completed, p.closed, err = p.closeWaysBack(ctx, env, completed, next)
	if err != nil {
		return nil, err
	}
	if p.now == nil || (len(p.closed) == 0 && !isCopy(text, p.origin, p.now.Signed)) { // the file has not seen those retirements
		p.edition = new(edition.Of(text))
	}
	p.mayRepeat, err = p.needsNoSignature(ctx, env, next)
	if err != nil {
		return nil, err
	}
	for _, w := range newWarnings(p.file(), p.origin, next) {
		env.Warn("%s: %s", name, w) // not through p.warnings, which would ask a question
	}
	if p.now != nil && len(next.Invitations())+len(acl.CompileFile(p.network, next).Members()) == 0 {
		p.risks = append(p.risks, "this removes every host from the network: to change only rules, edit the output of `syncagent acl show`")
	}
	return p.carryKeeps(ctx, env, text, completed, o.Loss)
}

// needsNoSignature reports whether signing the text in force again would bring nothing. A new signature may be what the admin is after,
// and so may a higher serial or the end of a fork.
func (p *change) needsNoSignature(ctx context.Context, env *cli.Env, next *acl.File) (bool, error) {
	if p.now == nil || p.merge == mergeAll || !p.hasSigned(p.now.Signed) || next.Serial > p.now.Serial {
		return false, nil
	}
	if len(p.forks) == 0 {
		return true, nil
	}
	log, err := askLog(ctx, env)
	ends := func(fork *acl.Signed) bool { return len(MissingChanges(next, p.now.Signed, fork, log)) == 0 }
	return !slices.ContainsFunc(p.forks, ends), err
}

// newWarnings returns the warnings of `acl check` that the next text has, and the text in force has not. That one may be nil.
// The line numbers are those of the text as it was written: the command may have added lines, which also cure some warnings.
func newWarnings(now, written, next *acl.File) (warnings []acl.Warning) {
	known := map[string]int{}
	if now != nil {
		for _, w := range acl.Lint(now) {
			known[w.Msg]++
		}
	}
	lines := map[string][]int{}
	for _, w := range acl.Lint(written) {
		lines[w.Msg] = append(lines[w.Msg], w.Line)
	}
	for _, w := range acl.Lint(next) {
		w.Line = 0
		if left := lines[w.Msg]; len(left) > 0 {
			w.Line = left[0]
			lines[w.Msg] = left[1:]
		}
		known[w.Msg]--
		if known[w.Msg] < 0 {
			warnings = append(warnings, w)
		}
	}
	return warnings
}

// prepare checks a text that somebody wrote, and adds the lines that it leaves out.
func (p *change) prepare(ctx context.Context, env *cli.Env, name string, text []byte) ([]byte, error) {
	file, err := acl.Parse(acl.Unsigned(text))
	if err != nil {
		return nil, signing.BadPolicy(name, err)
	}
	if file.Network != (record.NetworkID{}) && file.Network != p.network {
		return nil, api.Errorf("wrong_network", "%s is for network %s, this is %s", name, file.Network, p.network).
			WithHint("remove its network line")
	}
	text, err = p.resolveNames(ctx, env, name, text, file)
	if err != nil {
		return nil, err
	}
	file, err = parseWritten(name, text)
	if err != nil {
		return nil, err
	}
	return p.completeAndTest(ctx, env, name, text, file)
}
