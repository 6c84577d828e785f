package policyedit

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// maxKeepFile bounds a list of versions, in bytes: as many as a policy can keep, with long paths beside them.
const maxKeepFile = 16 << 20

// allVersions is the age for --since that hints and recipes give, because no honest version is older.
const allVersions = 3650 * 24 * time.Hour

// RevokeOptions are the flags of Revoke.
type RevokeOptions struct {
	AdminKey        string
	Since, KeepFile string
	KeepAll, Drop   bool
	Yes, DryRun     bool
}

// revocation is one run of the command.
type revocation struct {
	RevokeOptions
	edit policy.Revoke

	// These are known once lockOut has succeeded. See policy.Report.
	target     policy.Target
	unseen     bool
	staysAdmin string
}

// Revoke locks a key out permanently.
func Revoke(ctx context.Context, env *cli.Env, args []string, o RevokeOptions) error {
	r := &revocation{RevokeOptions: o, edit: policy.Revoke{Who: args[0], KeepAll: o.KeepAll, Drop: o.Drop, Review: o.KeepFile != ""}}
	if o.Since != "" {
		env.IgnoredExcept("--since only lists", "since")
		return listWritten(ctx, env, r.edit.Who, o.Since)
	}
	if o.KeepFile != "" {
		list, err := cli.ReadFile("list of versions", o.KeepFile, maxKeepFile)
		if err != nil {
			return err
		}
		r.edit.Reviewed, err = acl.ParseKeeps(list)
		if err != nil {
			return cli.Usagef("%s: %v", o.KeepFile, err).WithHint("`syncagent acl revoke KEY --since T` prints a list in this format")
		}
	}
	admin, err := signing.LoadAdmin(ctx, env, o.AdminKey)
	if err != nil {
		return err
	}
	if err := r.lockOut(ctx, env, admin); err != nil || o.DryRun {
		return err
	}
	if r.staysAdmin != "" { // until that has changed, neither new secrets nor a review help
		return staysAdmin(r.staysAdmin)
	}
	env.Note("%s is revoked; replace all secrets that it could read", r.edit.Who)
	if r.target.Client {
		env.Hint("programs such as curl do not sign their writes over TLS: these stay, in the name of the agent that accepted them; its log names the caller")
	}
	switch {
	case r.KeepAll:
		err = r.adviseReview(ctx, env)
	case r.edit.Undecided(r.target):
		err = r.decide(ctx, env, admin)
	}
	if err == nil && r.unseen {
		return unseenError(ctx, env)
	}
	return err
}

// lockOut puts the revocation in force, and waits for another member to confirm it.
func (r *revocation) lockOut(ctx context.Context, env *cli.Env, admin *signing.Admin) error {
	out, err := run{consent: consent{yes: r.Yes, dryRun: r.DryRun}, confirms: true}.applyAs(ctx, env, admin, r.edit)
	if r.DryRun {
		err = cli.NeedsRead(err, "/")
	}
	if err != nil {
		return err
	}
	r.target, r.unseen, r.staysAdmin = out.Revoked, out.Unseen, out.StaysAdmin
	reportClosed(env, out.Closed, r.edit.Who, r.AdminKey, r.DryRun)
	if r.DryRun {
		if r.edit.Undecided(r.target) {
			env.Hint("with --drop, this lists what would be lost if its values became void; --keep FILE keeps only some")
		}
		return nil
	}
	if err := confirmRevoked(ctx, env, r.edit.Who); err != nil {
		return err
	}
	if out.Unchecked != nil {
		return api.Errorf("partly", "%s is revoked, but `keep` lines may still keep its values: %v", r.edit.Who, out.Unchecked).
			WithHint("repeat this with --drop or --keep, on a host that may read everything")
	}
	return nil
}

const mayBeForged = "an intruder may have written some of the kept values and deletes, under any date"

// adviseReview ends a revocation with --keep-all.
func (r *revocation) adviseReview(ctx context.Context, env *cli.Env) (err error) {
	invitation := r.target.Invitation
	if r.target.Already {
		var findings []policy.Finding
		invitation, findings, err = policy.CheckKept(ctx, agent{env}, r.edit.Who, r.target.Key)
		Show(env, findings...)
		if err != nil {
			return err
		}
	}
	env.Warn(mayBeForged)
	env.Hint("%s", reviewHint(r.target.Key, invitation))
	return nil
}

// decide asks whether the values of the key stay, now that it is locked out. Without an answer they do, and the command fails.
func (r *revocation) decide(ctx context.Context, env *cli.Env, admin *signing.Admin) error {
	hint := reviewHint(r.target.Key, false) + "\nor accept them all with --keep-all"
	kept, findings, err := policy.KeptValues(ctx, agent{env}, r.target.Key)
	Show(env, findings...)
	if err != nil {
		return api.Errorf("partly", "%s is revoked, and the values that it may have written stay in force: %v", r.edit.Who, err).WithHint("%s", hint)
	}
	staying := slices.Concat(kept.Values.Describe("value"), kept.Undeleted.Describe("delete"))
	if len(staying) == 0 {
		return nil
	}
	outcome := cli.Listed(r.edit.Who+" is revoked, but what it wrote stays in force", staying)
	if r.Yes || !env.Stdin.IsTerminal() {
		return api.Errorf("partly", "%s", outcome).WithHint("%s\n%s", mayBeForged, hint)
	}
	env.Warn("%s", outcome)
	env.Hint("%s\n%s", mayBeForged, reviewHint(r.target.Key, false))
	if env.Confirm(false, "void them now, which changes files on all hosts at once") != nil {
		env.Note("they stay")
		return ctx.Err()
	}
	r.edit, r.Yes = policy.Revoke{Who: r.target.Key.String(), Drop: true}, true
	return r.lockOut(ctx, env, admin)
}

// writtenJSON is a line of revoke --since.
type writtenJSON struct {
	api.EntryJSON
	Shown bool `json:"shown"`
}

// listWritten prints what a key wrote, by path and then newest first, in the form that --keep reads.
func listWritten(ctx context.Context, env *cli.Env, who, since string) error {
	after, err := cli.ParseMoment("--since", since, time.Now())
	if err != nil {
		return err
	}
	now, err := env.Policy(ctx, "/")
	if err != nil {
		return err
	}
	key, findings, err := policy.FindAuthor(ctx, agent{env}, now, who)
	Show(env, findings...)
	if err != nil {
		return err
	}
	written, err := agent{env}.Written(ctx, &apiv1.WrittenRequest{Author: key.String(), Since: timestamppb.New(after)})
	if err != nil {
		return err
	}
	slices.SortStableFunc(written, func(a, b *apiv1.WrittenEntry) int { return cmp.Compare(a.GetEntry().GetPath(), b.GetEntry().GetPath()) })
	versions := make([]*apiv1.Entry, len(written))
	for i, w := range written {
		versions[i] = w.GetEntry()
	}
	timeOf := cli.TimesOf(versions)
	cli.ShowEach(env, written, func(w *apiv1.WrittenEntry) any { return writtenJSON{api.NewEntryJSON(w.GetEntry()), w.GetShown()} }, func() {
		for _, w := range written {
			e := w.GetEntry()
			fmt.Fprintf(env.Stdout, "%s  %s  %s  %s\n", e.GetVersion(), timeOf(e), stateOfWritten(w), cmp.Or(e.GetPath(), "(hidden)"))
		}
	})
	if slices.ContainsFunc(versions, func(e *apiv1.Entry) bool { return e.GetPath() == "" }) {
		env.Warn("this host cannot read the versions marked (hidden), which may be live values")
		env.Hint("review them on %s; there, only void or missing versions and the heartbeats of an invited host are hidden", fullReader(now))
	}
	if time.Since(after) < allVersions {
		env.Warn("--keep FILE also voids older versions, which this list lacks; --since 3650d lists them too")
	}
	switch {
	case !policy.Revokes(now.All, key):
		env.Note("%s by %s; nothing is revoked yet", api.Counted(len(written), "version"), key)
	case len(written) > 0 && policy.CountKept(now, key, written) == len(written):
		env.Note("%s by %s, which is revoked already: the policy keeps all of these", api.Counted(len(written), "version"), key)
	default:
		env.Note("%s by %s, which is revoked already: all but the kept ones are void, whatever the list calls them", api.Counted(len(written), "version"), key)
		if !now.File.Kept(key) {
			env.Hint("`syncagent acl revoke %s --keep FILE` brings back the versions in FILE", shell.Quote(key.String()))
		}
	}
	if policy.Revokes(now.All, key) && now.File.Kept(key) { // a review ends what was kept without one
		env.Hint("`syncagent acl revoke %s --keep FILE` keeps the versions in FILE, and voids the others", shell.Quote(key.String()))
	}
	return nil
}

func stateOfWritten(w *apiv1.WrittenEntry) string {
	switch {
	case w.GetEntry().GetPath() == "":
		return "unknown"
	case w.GetEntry().GetDeleted():
		return "delete"
	case w.GetShown():
		return "shown"
	}
	return "superseded"
}

// fullReader names the hosts that may read everything, for a hint.
func fullReader(p *cli.Policy) string {
	var names []string
	for _, m := range p.Members() {
		if len(names) < hostsNamed && p.May(m.Key, acl.Read, "/") {
			names = append(names, m.Alias)
		}
	}
	if len(names) == 0 {
		return "the hosts that may read them"
	}
	return "a host that may read everything: " + strings.Join(names, ", ")
}

// reviewHint tells how to find and drop an intruder's writes among the kept ones. It names the key, since a new key may soon have the name.
func reviewHint(key record.PublicKey, ofInvitation bool) string {
	quotedAuthor := shell.Quote(key.String())
	if ofInvitation {
		quotedAuthor = "HOST"
	}
	return fmt.Sprintf("review them: `syncagent acl revoke %s --since 3650d` lists them, and --keep FILE keeps only the lines that you leave in FILE\n"+
		"or void them all: syncagent acl revoke %s --drop", quotedAuthor, shell.Quote(key.String()))
}
