package policyedit

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// The policy in force judges the whole past. So a new one can take values away, bring deleted ones back, and leave values without a
// reader. These functions name all of that before it is signed.

const codeWouldLose = "would_lose"

// lossOptions choose what happens to values and read rights that a new policy would take away.
type lossOptions struct {
	keep, drop, yes bool
	admits          bool     // only replaced keys lose read rights, which needs no question
	wiped           bool     // the hosts that lose rights do not run: readers that are away are no reason to wait
	gone            []string // peer IDs of the hosts that go, and of which the command has said that they are not connected
	revokes         string   // the key whose values are void; empty: none
	backdated       bool     // retire --at: later writes are meant to become void
	byRules         bool     // rules keep the past, including the writes that this host has not seen
	keepAll         bool     // the revocation voids no version that counts now
}

// AddFlags adds the flags that the commands with these options share.
func (o *lossOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.keep, "keep", false, "keep the live values and the deletes that would be lost")
	cmd.Flags().BoolVar(&o.drop, "drop", false, "accept that values are lost or replaced, or that deleted values or retired keys return")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation if hosts would lose read access")
	cmd.MarkFlagsMutuallyExclusive("keep", "drop")
}

// Yes reports whether the user has confirmed all questions in advance.
func (o *lossOptions) Yes() bool { return o.yes }

// Drop reports whether --drop was given.
func (o *lossOptions) Drop() bool { return o.drop }

// guardLoss refuses a text that would lose or expose values, or adds lines that keep them. It warns of all else that
// goes or returns, and asks the user. A revocation stops only if the user declines, or if it cannot keep the versions as asked.
func guardLoss(env *cli.Env, o lossOptions) func(context.Context, *change) error {
	return func(ctx context.Context, p *change) error {
		if p.now != nil && !o.byRules && (o.keep || o.keepAll || len(p.reviewed) > 0) {
			p.warnIfBehind(ctx, env, o.gone)
		}
		routine := o.routine(p)
		p.keepsPast = routine || o.keepAll
		e, err := settle(ctx, env, p, o, previewOptions{askReaders: o.revokes == "", voided: routine || o.keep || o.keepAll})
		p.noteUnregistered(env, e)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case o.keepAll && err != nil:
			return cannotKeep(o.revokes, err)
		case p.dryRun && err != nil:
			return err
		case o.revokes != "":
			return confirmRevocation(env, p, o, e, err)
		case err != nil && !o.drop && (o.keep || !o.admits), api.CodeOf(err) == api.CodeTooLarge && !o.admits:
			return err
		}
		if err := acceptLosses(env, p, o, e); err != nil {
			return err
		}
		if routine && err == nil {
			if err := keepHistory(env, p, e); err != nil {
				return err
			}
		}
		warnings := append(p.takeWarnings(), e.revivedLines()...)
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("cannot tell what would be lost or return: %v", err))
		}
		if o.admits {
			return p.confirm(env, o.yes || e.revived.count+e.displacing.count+len(e.stranded()) == 0, warnings, "")
		}
		warnings = slices.Concat(warnings, returningKeys(p.file(), p.next), p.rightsLines(e))
		if len(warnings)+len(p.risks) == 0 {
			return nil
		}
		hint := ""
		lasting := p.file().Lacks(p.next)
		irreversible := p.handsOver || len(lasting.Revoked)+len(lasting.Retired)+len(e.stranded()) > 0
		if p.now != nil && !irreversible {
			hint = fmt.Sprintf("`syncagent acl revert %d` undoes this", p.now.Serial)
			if e.lost.older+e.undeleted.count+e.revived.count+e.displacing.count > 0 {
				hint += ", with --drop"
			}
		}
		return p.confirm(env, o.yes, warnings, hint)
	}
}

// confirm prints the warnings and the risks, and asks whether to continue. A script continues unless there is a risk.
func (p *change) confirm(env *cli.Env, yes bool, warnings []string, hint string) error {
	if len(p.risks) > 0 && !yes && !env.Stdin.IsTerminal() {
		for _, w := range warnings {
			env.Warn("%s", w)
		}
		return api.Errorf(codeWouldLose, "%s", strings.Join(p.risks, "\n")).WithHint("nothing is changed; accept this with -y")
	}
	return env.WarnAndAsk(yes || p.dryRun, slices.Concat(p.risks, warnings), hint, "put this policy in force")
}

// acceptLosses returns an error unless the admin has accepted what would be lost or exposed.
func acceptLosses(env *cli.Env, p *change, o lossOptions, e *effect) error {
	exposed := exposures(p, e)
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
		hint = "copy the `retired` lines from `syncagent acl show` into the file; or accept this with --drop\n" +
			"if a key was replaced, start again from the output of that command: the file also lacks the new key"
	}
	if hint != "" {
		hint = strings.Join(append([]string{hint}, p.rescued...), "\n")
		return api.Errorf(codeWouldLose, "%s", strings.Join(append(losses, exposed...), "\n")).WithHint("%s", hint)
	}
	if !o.drop { // the other readers of these values are only away, and may have them
		p.risks = append(p.risks, stranded...)
		return nil
	}
	for _, line := range losses { // returningKeys names the rest
		env.Warn("%s", line)
	}
	return nil
}

// exposures describes the retired keys that would get rights back, and the ended invitations that would admit hosts again.
func exposures(p *change, e *effect) (lines []string) {
	if p.now == nil || p.fresh { // with --from, the admin has asked to drop later retirements
		return nil
	}
	if len(e.returning) > 0 {
		lines = append(lines, cli.Listed("these keys are retired, and could read again", e.returning))
	}
	others := slices.DeleteFunc(unretired(p.now.File, p.next), func(name string) bool { return slices.Contains(e.returning, name) })
	if len(others) > 0 {
		lines = append(lines, cli.Listed("these keys are retired, and would get their rights back", others))
	}
	ended, now := map[record.PublicKey]bool{}, time.Now()
	for _, i := range p.now.File.Invitations() {
		ended[i.Key] = i.Ended(now)
	}
	var reopened []string
	for _, i := range p.next.Invitations() {
		if ended[i.Key] && !i.Ended(now) {
			reopened = append(reopened, i.Name)
		}
	}
	if len(reopened) > 0 {
		lines = append(lines, cli.Listed("these invitations were ended, and would admit hosts again", reopened))
	}
	return lines
}

// unretired returns the names of the keys that the text in force has retired, and that are identities with rights in the next one.
func unretired(now, next *acl.File) (names []string) {
	out := map[record.PublicKey]bool{}
	for _, r := range now.Retired {
		out[r.Key] = true
	}
	for _, r := range next.Retired {
		delete(out, r.Key)
	}
	for _, r := range next.Revoked {
		delete(out, r.Key)
	}
	for _, id := range next.Identities {
		if out[id.Key] {
			names = append(names, id.Alias)
		}
	}
	return names
}

// confirmRevocation names what a revocation does. It need not stop a script, since only a flag or an invitation makes it void values.
func confirmRevocation(env *cli.Env, p *change, o lossOptions, e *effect, previewErr error) error {
	var warnings []string
	if e.lost.count > 0 {
		void := fmt.Sprintf("%s by %s would be permanently lost on all hosts", api.Counted(e.lost.count, "live value"), o.revokes) + e.lost.where()
		if e.lost.older > 0 {
			void += fmt.Sprintf("; %d of these paths would fall back to what others wrote before", e.lost.older)
		}
		warnings = append(warnings, void)
	}
	warnings = slices.Concat(warnings, e.undeletedLines(), e.displacingLines(), e.revivedLines(), e.stranded(), p.takeWarnings(), p.rightsLines(e))
	if previewErr != nil {
		warnings = append(warnings, fmt.Sprintf("cannot tell what would be lost: %v", previewErr))
	}
	if len(p.now.File.Keeps) > 0 {
		p.unchecked = previewErr
	}
	if e.lost.count+e.undeleted.count > 0 || previewErr != nil {
		warnings = append(warnings, "files change on all hosts at once: waves, checks and probes do not stop a revocation")
	}
	var hints []string
	if !o.keepAll && len(p.reviewed) == 0 && p.revokesMore() {
		hints = append(hints, "--keep-all locks the key out without changing a file. To keep only some values, list them with --since 3650d, "+
			"and give the good lines to --keep; that also works for a week after the revocation")
	}
	if key, err := p.now.All.Find(o.revokes); err == nil && p.now.Live(key) && !o.keepAll {
		hints = append(hints, fmt.Sprintf("if the host was only wiped, use `syncagent acl retire %s`: it keeps what the host wrote", shell.Quote(o.revokes)))
	}
	question := "permanently revoke " + o.revokes
	if !p.revokesMore() {
		question = "put this policy in force"
	}
	harmless := !p.revokesMore() && len(warnings) == 0
	return env.WarnAndAsk(o.yes || harmless, warnings, strings.Join(hints, "\n"), question)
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
