package policyedit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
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
	who      string
	reviewed []acl.Keep // of --keep

	// What the key was before the command revoked it. Of a key that is revoked already, neither client nor invitation is known.
	key                         record.PublicKey
	already, client, invitation bool

	closed    []acl.Invitation // that the command retires
	unchecked error            // see change
}

// Revoke locks a key out permanently.
func Revoke(ctx context.Context, env *cli.Env, args []string, o RevokeOptions) error {
	r := &revocation{RevokeOptions: o, who: args[0]}
	if o.Since != "" {
		env.IgnoredExcept("--since only lists", "since")
		return listWritten(ctx, env, r.who, o.Since)
	}
	if o.KeepFile != "" {
		list, err := cli.ReadFile("list of versions", o.KeepFile, maxKeepFile)
		if err != nil {
			return err
		}
		r.reviewed, err = acl.ParseKeeps(list)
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
	env.Note("%s is revoked; replace all secrets that it could read", r.who)
	if r.client {
		env.Hint("programs such as curl do not sign their writes over TLS: these stay, in the name of the agent that accepted them; its log names the caller")
	}
	switch {
	case r.KeepAll:
		return r.adviseReview(ctx, env)
	case r.undecided():
		return r.decide(ctx, env, admin)
	}
	return nil
}

// undecided reports whether the values stay because the admin has not said what becomes of them.
func (r *revocation) undecided() bool {
	return !r.KeepAll && !r.Drop && r.KeepFile == "" && !r.invitation
}

// lockOut puts the revocation in force, and waits for another member to confirm it.
func (r *revocation) lockOut(ctx context.Context, env *cli.Env, admin *signing.Admin) error {
	guard := func(ctx context.Context, p *change) error {
		o := lossOptions{revokes: r.who, keepAll: r.KeepAll || r.undecided(), yes: r.Yes || r.DryRun || r.undecided()}
		err := guardLoss(env, o)(ctx, p)
		r.unchecked = p.unchecked
		return err
	}
	err := applyAs(ctx, env, admin, guard, ofTextInForce(func(p *change) ([]byte, error) { return r.edit(ctx, env, p) }))
	if r.DryRun {
		err = cli.NeedsRead(err, "/")
	}
	if err != nil {
		return err
	}
	reportClosed(env, r.closed, r.who, r.AdminKey, r.DryRun)
	if r.DryRun {
		if r.undecided() {
			env.Hint("with --drop, this lists what would be lost if its values became void; --keep FILE keeps only some")
		}
		return nil
	}
	if err := confirmRevoked(ctx, env, r.who); err != nil {
		return err
	}
	if r.unchecked != nil {
		return api.Errorf("partly", "%s is revoked, but `keep` lines may still keep its values: %v", r.who, r.unchecked).
			WithHint("repeat this with --drop or --keep, on a host that may read everything")
	}
	return nil
}

// edit returns the text that revokes the key, or nil if there is nothing to do.
func (r *revocation) edit(ctx context.Context, env *cli.Env, p *change) (_ []byte, err error) {
	p.confirms, p.dryRun, p.reviewed = true, r.DryRun, r.reviewed
	text, err := r.findTarget(ctx, env, p)
	if err != nil {
		return nil, err
	}
	p.distrusted, err = r.distrusted(ctx, env, p.now)
	if err != nil {
		return nil, err
	}
	text, err = withoutKeptAtLockout(ctx, env, text, p.distrusted)
	if err != nil {
		return nil, err
	}
	revoking, err := revokeText(ctx, env, p, text, r.key, r.reviewed)
	if err != nil {
		return nil, err
	}
	if revoking != nil {
		text = revoking
	}
	r.closed = waysBack(ctx, env, p.now, r.key)
	text, err = p.closeInvitations(ctx, env, text, r.closed)
	if err != nil || len(p.distrusted) == 0 {
		return unlessInForce(p.now, text), err
	}
	p.mayRepeat = true // only the agent knows whether there is anything to drop
	return text, nil
}

// findTarget finds out which key the admin means, and returns the text to edit for it.
func (r *revocation) findTarget(ctx context.Context, env *cli.Env, p *change) (text []byte, err error) {
	now := p.now
	r.key, err = revokedBefore(ctx, env, now, r.who)
	switch {
	case err != nil:
		return nil, err
	case r.key.IsZero():
	case !keepsAll(now.File, r.reviewed):
		return nil, cli.Usagef("%s is revoked already", r.who).WithHint("to keep more of its versions, give its key: %s", r.key)
	default:
		r.already, r.client, r.invitation = true, false, false
		return now.Text, nil
	}
	text, r.key, err = textToEdit(now, r.who)
	if err != nil {
		return nil, err
	}
	named := now.File.AliasOf(r.key) != ""
	if p.admins.Has(r.key) && !named {
		return nil, cli.Usagef("%s is an admin key, which no policy can revoke", r.key).
			WithHint("remove it from admins: `syncagent acl handover` with the keys that stay")
	}
	r.already, r.invitation = revokes(now.All, r.key), isInvitation(now, r.key)
	r.client = named && !now.Member(r.key) && !r.invitation
	return text, checkOwnInvitation(ctx, env, now, r.key)
}

// distrusted returns the keys that are revoked already, and whose kept versions the command voids unless they are reviewed. A review
// ends what was kept without one, and adds to an earlier review.
func (r *revocation) distrusted(ctx context.Context, env *cli.Env, now *cli.Policy) ([]record.PublicKey, error) {
	switch {
	case r.already && r.Drop:
		hosts, err := revokedWith(ctx, env, r.key)
		return append(hosts, r.key), err
	case r.already && r.KeepFile != "" && now.File.Kept(r.key):
		return []record.PublicKey{r.key}, nil
	}
	return nil, nil
}

const mayBeForged = "an intruder may have written some of the kept values and deletes, under any date"

// adviseReview ends a revocation with --keep-all.
func (r *revocation) adviseReview(ctx context.Context, env *cli.Env) error {
	if r.already {
		authors, err := revokedWith(ctx, env, r.key)
		if err != nil {
			return err
		}
		r.invitation = len(authors) > 0
		if !r.invitation {
			authors = append(authors, r.key)
		}
		if err := checkKeptBefore(ctx, env, r.who, authors); err != nil {
			return err
		}
	}
	env.Warn(mayBeForged)
	env.Hint("%s", reviewHint(r.key, r.invitation))
	return nil
}

// decide asks whether the values of the key stay, now that it is locked out. Without an answer they do, and the command fails.
func (r *revocation) decide(ctx context.Context, env *cli.Env, admin *signing.Admin) error {
	hint := reviewHint(r.key, false) + "\nor accept them all with --keep-all"
	e, err := keptValues(ctx, env, r.key)
	if err != nil {
		return api.Errorf("partly", "%s is revoked, and the values that it may have written stay in force: %v", r.who, err).WithHint("%s", hint)
	}
	staying := slices.Concat(e.lost.lines("%s", "value"), e.undeleted.lines("%s", "delete"))
	if len(staying) == 0 {
		return nil
	}
	outcome := cli.Listed(r.who+" is revoked, but what it wrote stays in force", staying)
	if r.Yes || !env.Stdin.IsTerminal() {
		return api.Errorf("partly", "%s", outcome).WithHint("%s\n%s", mayBeForged, hint)
	}
	env.Warn("%s", outcome)
	env.Hint("%s\n%s", mayBeForged, reviewHint(r.key, false))
	if env.Confirm(false, "void them now, which changes files on all hosts at once") != nil {
		env.Note("they stay")
		return ctx.Err()
	}
	r.who, r.Drop, r.Yes = r.key.String(), true, true
	return r.lockOut(ctx, env, admin)
}

// keepsAll reports whether a text keeps these versions, by their own lines or with their writes.
func keepsAll(f *acl.File, keeps []acl.Keep) bool {
	lacked := f.Lacks(&acl.File{Keeps: keeps}).Keeps
	for i, k := range lacked {
		lacked[i] = wholeWrite(k.Version)
	}
	return len(f.Lacks(&acl.File{Keeps: lacked}).Keeps) == 0
}

// revokedBefore returns the key that a word meant if the command is repeated, and otherwise the zero key.
func revokedBefore(ctx context.Context, env *cli.Env, p *cli.Policy, word string) (none record.PublicKey, err error) {
	revoked, found := lastRevoked(ctx, env, p, word)
	_, err = acl.Find(word, p.Members())
	if !found || errors.Is(err, acl.ErrAmbiguous) {
		return none, nil
	}
	other, err := p.All.Find(word)
	hasOther := err == nil
	switch {
	case !hasOther:
		return revoked, nil
	case p.Live(other) || p.All.AliasOf(other) == word || acl.LooksLikeKey(word):
		return none, nil
	}
	// The plain name has fallen to a retired host. If that was retired first, the earlier command did not mean it either.
	retiredFirst := func(t LoggedText) bool {
		return !revokes(t.File, revoked) && slices.ContainsFunc(t.File.Retired, func(r acl.Retired) bool { return r.Key == other })
	}
	log, err := askLog(ctx, env)
	if err != nil || slices.ContainsFunc(log, retiredFirst) {
		return revoked, err
	}
	both := []acl.Identity{{Alias: "(revoked)", Key: revoked}, {Alias: p.All.AliasOf(other), Key: other}}
	return none, refuseNamesakes("a revoked and a retired host were called "+word, both).WithHint("give the key of one of them")
}

// lastRevoked is acl.FindRevoked for a name that several keys may have had. The order of their lines does not say which was revoked last.
func lastRevoked(ctx context.Context, env *cli.Env, p *cli.Policy, word string) (record.PublicKey, bool) {
	var keys []record.PublicKey
	for line := range bytes.Lines(p.Text) {
		if key, found := acl.FindRevoked(line, word); found {
			keys = append(keys, key)
		}
	}
	if len(keys) > 1 {
		log, err := askLog(ctx, env)
		if err != nil {
			env.Warn("cannot tell which key called %s was revoked last, so the last `revoke` line counts: %v", word, err)
		}
		for _, t := range log {
			i := slices.IndexFunc(keys, func(key record.PublicKey) bool { return !revokes(t.File, key) })
			if i >= 0 && p.Descends(t.Signed) {
				return keys[i], true
			}
		}
	}
	return acl.FindRevoked(p.Text, word)
}

// revokeText returns the text that revokes a key, or nil if the text in force already does all of that.
func revokeText(ctx context.Context, env *cli.Env, p *change, text []byte, key record.PublicKey, keeps []acl.Keep) ([]byte, error) {
	text, err := withRoomForReviewed(ctx, env, p, text, key, keeps)
	if err != nil {
		return nil, err
	}
	text, err = acl.Revoke(text, key, keeps)
	room := roomIn(p.now.Text, p.now.File)
	if err != nil && len(keeps) > room.free {
		return nil, room.refuse("nothing is changed", len(keeps),
			"keep whole writes, if all their versions are good: pass the list through `cut -d- -f1,2 | sort -u`",
			wayRewrite+";\n    then leave them out of the list")
	}
	if err != nil || unlessInForce(p.now, text) == nil {
		return nil, err
	}
	file, err := acl.Parse(text)
	if err != nil {
		return nil, err
	}
	failed, err := askTests(ctx, env, text, file)
	if err != nil { // a revocation waits neither for the tests nor for their correction
		env.Warn("cannot tell whether the tests of the policy still pass; run `syncagent acl check` afterwards: %v", err)
	}
	for _, f := range failed {
		env.Note("warning: a test of the policy fails now: %s", f)
	}
	return text, nil
}

// withRoomForReviewed returns the text without the keep lines that must make way for those of --keep.
func withRoomForReviewed(ctx context.Context, env *cli.Env, p *change, text []byte, key record.PublicKey, keeps []acl.Keep) ([]byte, error) {
	needed := p.now.File.Lacks(&acl.File{Keeps: keeps}).Keeps
	if len(needed) == 0 {
		return text, nil
	}
	revoking, err := acl.Revoke(text, key, nil)
	if err != nil {
		return nil, err
	}
	pruned, err := p.linesToPrune(ctx, env, acl.SetHeader(revoking, p.network, p.serial), needed, nil)
	if err != nil || len(pruned) == 0 {
		return text, err
	}
	return acl.RemoveKeeps(text, pruned)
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
	key, err := findAuthor(ctx, env, now, who)
	if err != nil {
		return err
	}
	written, err := askWritten(ctx, env, &apiv1.WrittenRequest{Author: key.String(), Since: timestamppb.New(after)})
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
	case !revokes(now.All, key):
		env.Note("%d versions by %s; nothing is revoked yet", len(written), key)
	case len(written) > 0 && countKept(now, key, written) == len(written):
		env.Note("%d versions by %s, which is revoked already: the policy keeps all of these", len(written), key)
	default:
		env.Note("%d versions by %s, which is revoked already: all but the kept ones are void, whatever the list calls them", len(written), key)
		if !now.File.Kept(key) {
			env.Hint("`syncagent acl revoke %s --keep FILE` brings back the versions in FILE", shell.Quote(key.String()))
		}
	}
	if revokes(now.All, key) && now.File.Kept(key) { // see distrusted
		env.Hint("`syncagent acl revoke %s --keep FILE` keeps the versions in FILE, and voids the others", shell.Quote(key.String()))
	}
	return nil
}

// findAuthor is FindKey for a word that may also be the former name of a revoked key.
func findAuthor(ctx context.Context, env *cli.Env, p *cli.Policy, word string) (record.PublicKey, error) {
	revoked, err := revokedBefore(ctx, env, p, word)
	if err == nil && !revoked.IsZero() {
		return revoked, nil
	}
	return FindKey(p, word) // in doubt between a revoked and a retired host, it means the retired one: the list names its key
}

func askWritten(ctx context.Context, env *cli.Env, request *apiv1.WrittenRequest) (written []*apiv1.WrittenEntry, err error) {
	err = cli.Receive(ctx, env, env.Agent().Policy.Written, request, func(r *apiv1.WrittenResponse) error {
		written = append(written, r.GetEntries()...)
		return nil
	})
	return written, err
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
