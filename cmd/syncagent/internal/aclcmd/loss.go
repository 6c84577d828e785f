package aclcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
	"syncagent/internal/shell"
)

// The policy in force judges the whole past. So a new one can take values away, bring deleted ones back, and leave values without a
// reader. These functions name all of that before it is signed.

const codeWouldLose = "would_lose"

// lossOptions choose what happens to values and read rights that a new policy would take away.
type lossOptions struct {
	keep, drop, yes bool
	admits          bool   // only replaced keys lose read rights, which needs no question
	wiped           bool   // the hosts that lose rights do not run: readers that are away are no reason to wait
	revokes         string // the key whose values are void; empty: none
}

func (f *lossOptions) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.keep, "keep", false, "keep the live values and the deletes that would be lost")
	cmd.Flags().BoolVar(&f.drop, "drop", false, "accept that values are lost or replaced, or that deleted values or retired keys return")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation if hosts would lose read rights")
	cmd.MarkFlagsMutuallyExclusive("keep", "drop")
}

// guardLoss refuses a text that would lose or expose values, or adds lines that keep them. It warns of all else that
// goes or returns, and asks the user. A revocation only the answer of a user on a terminal can stop.
func guardLoss(env *cli.Env, o lossOptions) func(context.Context, *change) error {
	return func(ctx context.Context, p *change) error {
		e, err := settle(ctx, env, p, o.keep, previewOptions{askReaders: o.revokes == ""})
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case o.revokes != "":
			return confirmRevocation(env, p, o, e, err)
		case err != nil && !o.drop && (o.keep || !o.admits):
			return err
		}
		file, parseErr := acl.Parse(p.text)
		if parseErr != nil {
			return parseErr
		}
		if err := acceptLosses(env, o, e, exposures(p, file, e)); err != nil {
			return err
		}
		warnings := append(p.takeWarnings(), e.revivedLines()...)
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("cannot tell what would be lost or return: %v", err))
		}
		if o.admits {
			return env.WarnAndAsk(o.yes || e.revived.count+e.displacing.count+len(e.stranded()) == 0, warnings, "", "put this policy in force")
		}
		warnings = slices.Concat(warnings, returningKeys(p.file(), file), lossLines(e.reads, 5))
		if len(warnings) == 0 {
			return nil
		}
		hint := ""
		if lasting := p.file().Lacks(file); p.now != nil && !p.handsOver && len(lasting.Revoked)+len(lasting.Retired)+len(e.stranded()) == 0 {
			hint = fmt.Sprintf("`syncagent acl revert %d` undoes this", p.now.Serial)
			if e.lost.older+e.undeleted.count+e.revived.count+e.displacing.count > 0 {
				hint += ", with --drop"
			}
		}
		return env.WarnAndAsk(o.yes, warnings, hint, "put this policy in force")
	}
}

// acceptLosses returns an error unless the admin has accepted what would be lost or exposed.
func acceptLosses(env *cli.Env, o lossOptions, e *effect, exposed []string) error {
	voided := append(e.lost.lines("this would lose %s", "live value"), e.undeletedLines()...)
	stranded := e.stranded()
	losses := slices.Concat(voided, stranded, e.displacingLines())
	hint := ""
	switch {
	case o.drop:
	case len(voided) > 0:
		hint = "--keep keeps these values and deletes, --drop drops them; `syncagent acl diff FILE` lists them"
	case len(stranded) > 0 && !o.wiped:
		hint = "first let a host that stays read and fetch these values; or accept the loss with --drop, which no revert can undo"
	case e.unread.GetValues() > 0 || e.undelivered.GetConfirmed():
		hint = "if the old host can run again, first let a host that stays read and fetch these values; or accept the loss with --drop"
	case e.displacing.count > 0:
		hint = "accept that with --drop; to keep a present value, write it again first"
	case len(exposed) > 0:
		hint = "copy the `retired` lines from `syncagent acl show` into the file; or accept this with --drop"
	}
	if hint != "" {
		return api.Errorf(codeWouldLose, "%s", strings.Join(append(losses, exposed...), "\n")).WithHint("%s", hint)
	}
	for _, line := range losses { // returningKeys names the rest
		env.Warn("%s", line)
	}
	return nil
}

// exposures describes the retired keys that could read again, and the ended invitations that would admit hosts again.
func exposures(p *change, next *acl.File, e *effect) (lines []string) {
	if p.now == nil || p.fresh { // with --from, the admin has asked to drop later retirements
		return nil
	}
	if len(e.returning) > 0 {
		lines = append(lines, cli.Listed("these keys are retired, and could read again", e.returning))
	}
	ended, now := map[record.PublicKey]bool{}, time.Now()
	for _, i := range p.now.File.Invitations() {
		ended[i.Key] = i.Ended(now)
	}
	var reopened []string
	for _, i := range next.Invitations() {
		if ended[i.Key] && !i.Ended(now) {
			reopened = append(reopened, i.Name)
		}
	}
	if len(reopened) > 0 {
		lines = append(lines, cli.Listed("these invitations were ended, and would admit hosts again", reopened))
	}
	return lines
}

func confirmRevocation(env *cli.Env, p *change, o lossOptions, e *effect, previewErr error) error {
	var warnings []string
	if e.lost.count > 0 {
		void := fmt.Sprintf("%s by %s would be permanently lost on all hosts", api.Counted(e.lost.count, "live value"), o.revokes) + e.lost.where()
		if e.lost.older > 0 {
			void += fmt.Sprintf("; %d of these paths would fall back to what others wrote before", e.lost.older)
		}
		warnings = append(warnings, void)
	}
	warnings = slices.Concat(warnings, e.undeletedLines(), e.displacingLines(), e.revivedLines(), e.stranded(), p.takeWarnings(), lossLines(e.reads, 5))
	if previewErr != nil {
		warnings = append(warnings, fmt.Sprintf("cannot tell what would be lost: %v", previewErr))
	}
	if n := len(p.now.File.Keeps); n > 0 && (previewErr != nil || p.now.Branch == "") {
		warnings = append(warnings, "cannot tell whether the policy keeps versions of this key: check its "+api.Counted(n, "`keep` line"))
	}
	hint := ""
	if key, err := p.now.File.Find(o.revokes); err == nil && p.now.Live(key) {
		hint = fmt.Sprintf("if the host was only wiped, use `syncagent acl retire %s`: it keeps what the host wrote", shell.Quote(o.revokes))
	}
	return env.WarnAndAsk(o.yes, warnings, hint, "permanently revoke "+o.revokes)
}

// settle completes the text by what only the agent knows, and returns the effect of the result. Each step can change that of the next:
// the hosts of a revoked invitation may have kept versions, and without those other values are lost.
func settle(ctx context.Context, env *cli.Env, p *change, keep bool, options previewOptions) (*effect, error) {
	e, err := preview(ctx, env, p, options)
	steps := []func(*cli.Env, *change, *effect) ([]byte, error){expelHosts, dropUnreviewed}
	if keep {
		steps = append(steps, keepLost)
	}
	for _, step := range steps {
		if err != nil {
			break
		}
		var text []byte
		text, err = step(env, p, e)
		if err == nil && text != nil {
			p.text = text
			e, err = preview(ctx, env, p, options)
		}
	}
	return e, err
}

// expelHosts revokes the hosts of a revoked invitation by their keys, so that they cannot come back in another way.
func expelHosts(_ *cli.Env, p *change, e *effect) ([]byte, error) {
	if len(e.expelled) == 0 {
		return nil, nil
	}
	text, _, err := acl.Inherit(p.text, &acl.File{Revoked: e.expelled})
	if err != nil {
		return nil, err
	}
	var names []string
	for _, host := range e.expelled {
		names = append(names, p.now.All.AliasOf(host.Key))
	}
	p.warn("this also revokes the hosts that came by the invitation", names)
	return text, nil
}

// dropUnreviewed removes the keep lines that were written before their author was revoked, as by `admit --replace`. Nobody has
// reviewed those versions with a break-in in mind.
func dropUnreviewed(_ *cli.Env, p *change, e *effect) ([]byte, error) {
	if len(e.kept) == 0 {
		return nil, nil
	}
	revokes := func(f *acl.File, key record.PublicKey) bool {
		return slices.ContainsFunc(f.Revoked, func(r acl.KeyLine) bool { return r.Key == key })
	}
	suspect, reviewed := map[acl.Keep]bool{}, map[acl.Keep]bool{}
	for _, k := range p.reviewed {
		reviewed[k] = true
	}
	sources := []*acl.File{p.origin, p.file()}
	for _, fork := range p.forks {
		sources = append(sources, fork.File)
	}
	for _, f := range slices.DeleteFunc(sources, func(f *acl.File) bool { return f == nil }) {
		for _, k := range f.Keeps {
			k.Line = 0
			author, ofRevoked := e.kept[k]
			switch {
			case !ofRevoked:
			case !revokes(f, author):
				suspect[k] = true
			case f != p.origin: // an admin may have typed the revoke line and overlooked the others
				reviewed[k] = true
			}
		}
	}
	var unreviewed []acl.Keep
	for k := range suspect {
		if !reviewed[k] {
			unreviewed = append(unreviewed, k)
		}
	}
	if len(unreviewed) == 0 {
		return nil, nil
	}
	return acl.RemoveKeeps(p.text, unreviewed)
}

// keepLost adds keep lines for the values and deletes that would be lost.
func keepLost(env *cli.Env, p *change, e *effect) ([]byte, error) {
	count := e.lost.count + e.undeleted.count
	if count == 0 {
		return nil, nil
	}
	text, err := acl.AddKeeps(p.text, append(e.lost.versions, e.undeleted.versions...))
	switch {
	case errors.Is(err, acl.ErrTooManyKeeps):
		return nil, tooManyKeeps(fmt.Errorf("%w: %d values would be lost", acl.ErrTooManyKeeps, count))
	case err != nil:
		return nil, err
	case e.undeleted.count > 0:
		env.Note("kept %s and %s", api.Counted(e.lost.count, "value"), api.Counted(e.undeleted.count, "delete"))
	default:
		env.Note("kept %s", api.Counted(e.lost.count, "value"))
	}
	return text, nil
}

// returningKeys describes the keys that are out by the text in force, and not by the next one.
func returningKeys(now, next *acl.File) (lines []string) {
	if now == nil {
		return nil
	}
	out := map[record.PublicKey]bool{}
	for _, k := range now.Former {
		out[k.Key] = true
	}
	for _, r := range next.Retired {
		delete(out, r.Key)
	}
	for _, r := range next.Lacks(now).Retired {
		out[r.Key] = true
	}
	for _, id := range next.Identities {
		if out[id.Key] {
			lines = append(lines, id.Alias)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return []string{cli.Listed("these keys were retired or removed, and would get rights back", lines)}
}

func (e *effect) undeletedLines() []string {
	return e.undeleted.lines("this would bring back %s", "deleted value")
}

func (e *effect) revivedLines() []string {
	return e.revived.lines("this would bring back %s that the policy in force voids", "version")
}

func (e *effect) displacingLines() []string {
	return e.displacing.lines("this would bring back %s that the policy in force voids, in place of the present value or delete", "version")
}

// stranded describes the values that may end up on no host.
func (e *effect) stranded() (lines []string) {
	where := func(s *apiv1.Stranded) string {
		return pathCount{count: int(s.GetValues()), examples: s.GetPaths()}.where()
	}
	if n := int(e.unread.GetValues()); n > 0 {
		lines = append(lines, fmt.Sprintf("this would lose %s that no remaining reader has%s", api.Counted(n, "live value"), where(e.unread)))
	}
	if n := int(e.undelivered.GetValues()); n > 0 {
		lines = append(lines, fmt.Sprintf("%s may be only on hosts that would lose their rights, because the other readers are away or behind (%s)%s",
			api.Counted(n, "live value"), strings.Join(e.undelivered.GetReaders(), ", "), where(e.undelivered)))
	}
	return lines
}

// lossLines describes who would lose what, in at most limit lines; 0 means no limit.
func lossLines(reads []acl.ReadLoss, limit int) (lines []string) {
	for i, l := range reads {
		if limit > 0 && i == limit {
			return append(lines, "more read rights would be lost")
		}
		who := strings.Join(l.Who, " and ")
		if len(l.Who) > 2 {
			who = fmt.Sprintf("%s and %d others", l.Who[0], len(l.Who)-1)
		}
		line := fmt.Sprintf("%s would lose %s of %s", who, api.Counted(l.Paths, "path"), l.Prefix)
		if l.Prefix == "" {
			line = who + " would get no more changes: no `peer` rule covers them"
		}
		if l.Unseen > 0 {
			line += fmt.Sprintf("; this agent cannot read %d of them, some of which may be deleted", l.Unseen)
		}
		lines = append(lines, line)
	}
	return lines
}

// maxExamples bounds the paths that are named of lost values.
const maxExamples = 5

// pathCount sums up paths that a policy would change in one way.
type pathCount struct {
	count, hidden int // hidden: at paths that this agent may not read
	older         int // paths that would show an older value instead
	examples      []string
	versions      []acl.Keep // at most one more than a policy can keep
}

func (l *pathCount) add(change *apiv1.PathChange) {
	l.count++
	if change.GetThen() != nil {
		l.older++
	}
	if p := change.GetPath(); p == "" {
		l.hidden++
	} else if len(l.examples) < maxExamples {
		l.examples = append(l.examples, p)
	}
}

// addVersion is add for a path that would stay as it is if this version were kept.
func (l *pathCount) addVersion(change *apiv1.PathChange, version string) error {
	l.add(change)
	if len(l.versions) > acl.MaxKeeps {
		return nil
	}
	v, _, err := record.ParseVersion(version)
	l.versions = append(l.versions, acl.Keep{Version: v})
	return err
}

// lines returns a line that counts the paths and names some, if there are any.
func (l pathCount) lines(format, noun string) []string {
	if l.count == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, api.Counted(l.count, noun)) + l.where()}
}

// where names some of the paths.
func (l pathCount) where() (text string) {
	if len(l.examples) > 0 {
		slices.Sort(l.examples)
		text = ": " + strings.Join(l.examples, ", ")
	}
	if len(l.examples) > 0 && l.count-l.hidden > len(l.examples) {
		text += ", ..."
	}
	if l.hidden > 0 {
		text += fmt.Sprintf("; %d at paths that this agent may not read", l.hidden)
	}
	return text
}

func tooManyKeeps(err error) *api.Error {
	return api.Errorf(api.CodeTooLarge, "%w", err).
		WithHint("a version without its index keeps the whole write; or write the values again with a trusted identity before\n" +
			"you change the policy: `syncagent mirror PREFIX DIR --once`, check the files, `syncagent import DIR PREFIX`")
}
