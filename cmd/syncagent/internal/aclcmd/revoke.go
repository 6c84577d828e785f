package aclcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/crdtstore/record"
	"syncagent/internal/shell"
)

// maxKeepFile bounds a list of versions, in bytes: as many as a policy can keep, with long paths beside them.
const maxKeepFile = 16 << 20

// allVersions is the age for --since that hints and recipes give, because no honest version is older.
const allVersions = 3650 * 24 * time.Hour

type revokeOptions struct {
	adminKey        string
	since, keepFile string
	keepAll         bool
	yes, dryRun     bool
}

// Revoke returns the command `syncagent acl revoke`.
func Revoke(env *cli.Env) *cobra.Command {
	var o revokeOptions
	cmd := &cobra.Command{
		Use:   "revoke KEY|NAME",
		Short: "Revoke a compromised key, and void or keep what it wrote",
		Long: `Lock out a compromised key or invitation, permanently. Without --keep-all, everything it ever wrote
becomes void, and files change on all hosts at once, regardless of waves, checks and probes.

To bring a host back, remove its identity.key, let it join again, and admit the new key with its
groups. It can keep the old name.`,
		Example: `  # See what would be lost
  syncagent acl revoke web3 --dry-run

  # Lock out a leaked key, and change no file
  syncagent acl revoke deploy --keep-all

  # Keep only the versions that you have reviewed
  syncagent acl revoke web3 --since 3650d > written
  $EDITOR written
  syncagent acl revoke web3 --keep written`,
		RunE: cli.RunWith(env, runRevoke, &o),
	}
	cmd.Flags().StringVar(&o.since, "since", "", "only list what the key wrote since `T`")
	cmd.Flags().StringVar(&o.keepFile, "keep", "", "keep the versions listed in `FILE`, one per line")
	cmd.Flags().BoolVar(&o.keepAll, "keep-all", false, "keep what the key has written so far, so that its files stay")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "only list the hosts and values that would be lost")
	hostcmd.AddAdminKeyFlag(cmd, &o.adminKey)
	cmd.MarkFlagsMutuallyExclusive("since", "keep")
	cmd.MarkFlagsMutuallyExclusive("since", "keep-all")
	cmd.MarkFlagsMutuallyExclusive("keep", "keep-all")
	return cmd
}

// revokedKey is what a key was before the command revoked it.
type revokedKey struct {
	key                record.PublicKey
	already            bool // an earlier command has revoked it
	client, invitation bool // at most one of them; neither is known of a key that is revoked already
}

func runRevoke(ctx context.Context, env *cli.Env, args []string, o revokeOptions) error {
	who := args[0]
	if o.since != "" {
		env.IgnoredExcept("--since only lists", "since")
		return listWritten(ctx, env, who, o.since)
	}
	var keeps []acl.Keep
	if o.keepFile != "" {
		list, err := cli.ReadFile("list of versions", o.keepFile, maxKeepFile)
		if err != nil {
			return err
		}
		keeps, err = acl.ParseKeeps(list)
		if err != nil {
			return cli.Usagef("%s: %v", o.keepFile, err).WithHint("`syncagent acl revoke KEY --since T` prints a list in this format")
		}
	}
	var target revokedKey
	var open []string // names of invitations
	warn := func(p *change, key record.PublicKey) {
		for _, i := range waysBack(ctx, env, p.now, key) {
			if !slices.Contains(open, i.Name) { // the change may start again
				open = append(open, i.Name)
				warnOfWayBack(env, who, i, o.adminKey)
			}
		}
	}
	guard := guardLoss(env, lossOptions{yes: o.yes || o.dryRun, revokes: who, keepAll: o.keepAll})
	err := editPolicy(ctx, env, o.adminKey, guard, func(p *change) ([]byte, error) {
		p.confirms = true
		p.dryRun = o.dryRun
		revoked, err := revokedBefore(ctx, env, p.now, who)
		switch {
		case err != nil:
			return nil, err
		case revoked.IsZero():
		case !keepsAll(p.now.File, keeps):
			return nil, cli.Usagef("%s is revoked already", who).WithHint("to keep more of its versions, give its key: %s", revoked)
		default:
			warn(p, revoked)
			target = revokedKey{key: revoked, already: true}
			return nil, nil
		}
		text, key, err := textToEdit(p.now, who)
		if err != nil {
			return nil, err
		}
		if p.admins.Has(key) && p.now.File.AliasOf(key) == "" {
			return nil, cli.Usagef("%s is an admin key, which no policy can revoke", key).
				WithHint("remove it from admins: `syncagent acl handover` with the keys that stay")
		}
		if err := checkOwnInvitation(ctx, env, p.now, key); err != nil {
			return nil, err
		}
		warn(p, key)
		p.reviewed = keeps
		target = revokedKey{key: key, already: revokes(p.now.All, key), invitation: isInvitation(p.now, key)}
		target.client = p.now.File.AliasOf(key) != "" && !p.now.Member(key) && !target.invitation
		return revokeText(ctx, env, p, text, key, keeps)
	})
	if err != nil || o.dryRun {
		return err
	}
	if err := confirmRevoked(ctx, env, who); err != nil {
		return err
	}
	if len(open) > 0 {
		env.Note("%s is revoked; first replace the invitation (%s), and then replace all secrets that it could read", who, strings.Join(open, ", "))
	} else {
		env.Note("%s is revoked; replace all secrets that it could read", who)
	}
	if target.client {
		env.Hint("programs such as curl do not sign their writes over TLS: these stay, in the name of the agent that accepted them; its log names the caller")
	}
	if o.keepAll && target.already {
		authors, err := revokedWith(ctx, env, target.key)
		if err != nil {
			return err
		}
		target.invitation = len(authors) > 0
		if !target.invitation {
			authors = append(authors, target.key)
		}
		if err := checkKeptBefore(ctx, env, who, authors); err != nil {
			return err
		}
	}
	if o.keepAll {
		adviseReview(env, target.key, target.invitation)
	}
	return nil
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
	retiredFirst := func(t loggedText) bool {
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
		env.Hint("review them on %s", fullReader(now))
	}
	if time.Since(after) < allVersions {
		env.Warn("a revocation also voids older versions, which this list lacks; --since 3650d lists them too")
	}
	switch {
	case !revokes(now.All, key):
		env.Note("%d versions by %s; nothing is revoked yet", len(written), key)
	case len(written) > 0 && countKept(now, key, written) == len(written):
		env.Note("%d versions by %s, which is revoked already: the policy keeps all of these", len(written), key)
	default:
		env.Note("%d versions by %s, which is revoked already: all but the kept ones are void, whatever the list calls them", len(written), key)
		env.Hint("`syncagent acl revoke %s --keep FILE` brings back the versions in FILE", shell.Quote(key.String()))
	}
	return nil
}

// findAuthor is findKey for a word that may also be the former name of a revoked key.
func findAuthor(ctx context.Context, env *cli.Env, p *cli.Policy, word string) (record.PublicKey, error) {
	revoked, err := revokedBefore(ctx, env, p, word)
	if err == nil && !revoked.IsZero() {
		return revoked, nil
	}
	return findKey(p, word) // in doubt between a revoked and a retired host, it means the retired one: the list names its key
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
