package policy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
	"syncagent/internal/text/shell"
)

// The policy in force judges the whole past. So a new one can take values away, bring deleted ones back, and leave values without a
// reader. These functions name all of that before it is signed.

// lossOptions choose what happens to values and read rights that a new policy would take away.
type lossOptions struct {
	keep, drop bool     // both only for an admission that replaces a key: it keeps what it can
	admits     bool     // only replaced keys lose read rights, which needs no question
	wiped      bool     // the hosts that lose rights do not run: readers that are away are no reason to wait
	gone       []string // peer IDs of the hosts that go, and of which a note has said that they are not connected
	revokes    string   // the key whose values are void; empty: none
	decided    bool     // the revocation has a flag that says what becomes of the values
	backdated  bool     // retire --at: later writes are meant to become void
	byRules    bool     // rules keep the past, including the writes that this host has not seen
	keepAll    bool     // the revocation voids no version that counts now
}

func (l OnLoss) options() lossOptions { return lossOptions{keep: l == Keep, drop: l == Drop} }

const putInForce = "put this policy in force"

// guardLoss refuses a text that would lose or expose values, or adds lines that keep them. All else that goes or returns becomes a
// question. A revocation is refused only if it cannot keep the versions as asked.
func (p *change) guardLoss(ctx context.Context, o lossOptions) error {
	if p.now != nil && !o.byRules && (o.keep || o.keepAll || len(p.reviewed) > 0) {
		p.cautionIfBehind(ctx, o.gone)
	}
	routine := o.routine(p)
	p.keepsPast = routine || o.keepAll
	e, unknown := settle(ctx, p, o, previewOptions{askReaders: o.revokes == "", voided: routine || o.keep || o.keepAll})
	p.Losses = e.Losses
	p.noteUnregistered(e)
	p.Unseen = p.Unseen || (unknown != nil && o.revokes == "" && p.now != nil && len(removedBy(p.network, p.now.File, p.next)) > 0)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case unknown != nil && o.keepAll:
		return cannotKeep(o.revokes, unknown)
	case unknown != nil && (p.mode != toSign || !o.goesOnAfter(unknown)):
		return unknown
	case o.revokes != "":
		p.askOfRevocation(o, e, unknown)
		return nil
	}
	if err := p.refuseLosses(o, e); err != nil {
		return err
	}
	if routine && unknown == nil {
		if err := keepHistory(p, e); err != nil {
			return err
		}
	}
	p.askOfChange(o, e, unknown)
	return nil
}

// goesOnAfter reports whether a text may be signed although this error has left its effect unknown.
func (o lossOptions) goesOnAfter(err error) bool {
	switch {
	case o.revokes != "":
		return true
	case o.admits:
		return o.drop || !o.keep
	}
	return o.drop && api.CodeOf(err) != api.CodeTooLarge
}

// cautionIfBehind names the members whose writes this host may lack. The keys in gone are left out, because they have a note already.
func (p *change) cautionIfBehind(ctx context.Context, gone []string) {
	const consequence = "Only the versions that it has seen are kept"
	ahead, err := p.agent.CatchUp(ctx, gone)
	switch {
	case err != nil:
		p.caution("cannot tell whether this host is behind: %v. %s", err, consequence)
	case len(ahead) > 0:
		p.caution("this host may be behind: it has not caught up with %s. %s", printable.Some(ahead), consequence)
	}
}

// askOfChange sets the question about a text that revokes no key by command, if there is a reason for one.
func (p *change) askOfChange(o lossOptions, e *effect, unknown error) {
	if !o.keep && !o.drop {
		p.risk(p.expulsion(unknown)...)
	}
	q := &Question{Risks: p.risks, Action: putInForce}
	q.Warnings = append(p.takeCautions(), warnings(e.revivedLines()...)...)
	if unknown != nil {
		q.Warnings = append(q.Warnings, warnings(fmt.Sprintf("cannot tell what would be lost or return: %v", unknown))...)
	}
	if o.admits {
		q.Harmless = e.Revived.Count+e.Displaced.Count+len(e.stranded()) == 0
		p.Question = q
		return
	}
	q.Warnings = append(q.Warnings, warnings(append(returningKeys(p.file(), p.next), p.rightsLines(e)...)...)...)
	if len(q.Warnings)+len(q.Risks) > 0 {
		q.Hint = p.revertHint(e)
		p.Question = q
	}
}

// revertHint returns the command that undoes the change, or nothing if there is none.
func (p *change) revertHint(e *effect) string {
	lasting := p.file().Lacks(p.next)
	irreversible := p.handsOver() || len(lasting.Revoked)+len(lasting.Retired)+len(e.stranded()) > 0
	if p.now == nil || irreversible {
		return ""
	}
	hint := fmt.Sprintf("`syncagent acl revert %d` undoes this", p.now.Serial)
	if e.Values.Older+e.Undeleted.Count+e.Revived.Count+e.Displaced.Count > 0 {
		hint += ", with --drop"
	}
	return hint
}

// guardTexts is the part of guardLoss that judges by the two texts alone.
func (p *change) guardTexts(o lossOptions) error {
	if err := p.refuseLosses(o, &effect{}); err != nil {
		return err
	}
	returning := warnings(returningKeys(p.file(), p.next)...)
	p.Question = &Question{Risks: p.risks, Warnings: append(returning, p.takeCautions()...), Action: putInForce}
	return nil
}

// refuseLosses returns an error unless the admin has accepted what would be lost or exposed.
func (p *change) refuseLosses(o lossOptions, e *effect) error {
	exposed := exposures(p, e)
	voided := append(e.Values.lines("this would lose %s", "live value"), e.undeletedLines()...)
	stranded := e.stranded()
	losses := slices.Concat(voided, stranded, e.displacingLines())
	refuse := func(reason error, hint string) error {
		hints := append([]string{hint}, p.rescued...)
		return refusal(reason, codeWouldLose, strings.Join(append(losses, exposed...), "\n"), strings.Join(hints, "\n"))
	}
	switch {
	case o.drop:
		p.Findings = append(p.Findings, warnings(losses...)...) // returningKeys names the rest
		return nil
	case len(voided) > 0:
		return refuse(ErrVoids, "--keep keeps these values and deletes, --drop drops them; `syncagent acl diff FILE` lists them")
	case len(stranded) > 0 && !o.wiped:
		return refuse(ErrStrands, "first let a host that stays read and fetch these values; or accept the loss with --drop, which no revert can undo")
	case e.Unread.GetValues() > 0 || e.Undelivered.GetConfirmed():
		return refuse(ErrStrands, "if the old host can run again, first let a host that stays read and fetch these values; or accept the loss with --drop")
	case e.Displaced.Count > 0:
		return refuse(ErrDisplaces, "accept that with --drop; to keep a present value, write it again first")
	case len(exposed) > 0:
		return refuse(ErrReadmits, "copy the `retired` lines from `syncagent acl show` into the file; or accept this with --drop\n"+
			"if a key was replaced, start again from the output of that command: the file also lacks the new key")
	}
	p.risk(stranded...) // the other readers of these values are only away, and may have them
	return nil
}

// exposures describes the retired keys that would get rights back, and the ended invitations that would admit hosts again.
func exposures(p *change, e *effect) (lines []string) {
	if p.now == nil || p.goesBack() { // with --from, the admin has asked to drop later retirements
		return nil
	}
	if len(e.Returning) > 0 {
		lines = append(lines, printable.Listed("these keys are retired, and could read again", e.Returning))
	}
	others := slices.DeleteFunc(unretired(p.now.File, p.next), func(name string) bool { return slices.Contains(e.Returning, name) })
	if len(others) > 0 {
		lines = append(lines, printable.Listed("these keys are retired, and would get their rights back", others))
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
		lines = append(lines, printable.Listed("these invitations were ended, and would admit hosts again", reopened))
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

// askOfRevocation sets the question that names what a revocation does. It stops a script only for an invitation whose hosts or values
// would go: any other revocation voids values only by a flag.
func (p *change) askOfRevocation(o lossOptions, e *effect, unknown error) {
	var lost []string
	if e.Values.Count > 0 {
		line := fmt.Sprintf("%s by %s would be permanently lost on all hosts", api.Counted(e.Values.Count, "live value"), o.revokes) + e.Values.where()
		if e.Values.Older > 0 {
			line += fmt.Sprintf("; %d of these paths would fall back to what others wrote before", e.Values.Older)
		}
		lost = append(lost, line)
	}
	lost = slices.Concat(lost, e.undeletedLines(), e.displacingLines(), e.revivedLines(), e.stranded())
	all := slices.Concat(warnings(lost...), p.takeCautions(), warnings(p.rightsLines(e)...))
	if unknown != nil {
		all = append(all, warnings(fmt.Sprintf("cannot tell what would be lost: %v", unknown))...)
	}
	if len(p.now.File.Keeps) > 0 {
		p.Unchecked = unknown
	}
	if e.Values.Count+e.Undeleted.Count > 0 || unknown != nil {
		all = append(all, warnings("files change on all hosts at once: waves, checks and probes do not stop a revocation")...)
	}
	var hints []string
	if !o.keepAll && len(p.reviewed) == 0 && p.revokesMore() {
		hints = append(hints, "--keep-all locks the key out without changing a file. To keep only some values, list them with --since 3650d, "+
			"and give the good lines to --keep; that also works for a week after the revocation")
	}
	if key, err := p.now.All.Find(o.revokes); err == nil && p.now.Live(key) && !o.keepAll {
		hints = append(hints, fmt.Sprintf("if the host was only wiped, use `syncagent acl retire %s`: it keeps what the host wrote", shell.Quote(o.revokes)))
	}
	p.Question = &Question{Warnings: all, Hint: strings.Join(hints, "\n"), Action: "permanently revoke " + o.revokes}
	if !p.revokesMore() {
		p.Question.Action, p.Question.Harmless = putInForce, len(all) == 0
	}
	if !p.Revoked.Invitation || o.decided || p.mode == byTexts {
		return
	}
	risks := p.expulsion(unknown)
	if len(risks) == 0 && e.Values.Count+e.Undeleted.Count > 0 {
		risks = []string{"revoking " + o.revokes + " would void what its hosts wrote"}
	}
	p.Question.Risks = warnings(risks...)
	p.Question.Accept = "--keep-all, which keeps what its hosts wrote, or --drop, which voids it"
}

// expulsion describes the members that go with the invitations that the text revokes. If its effect is unknown, these may be all
// invited members of their groups.
func (p *change) expulsion(unknown error) []string {
	if p.now == nil {
		return nil
	}
	names := slices.Clone(p.expelled)
	for _, i := range p.now.File.Invitations() {
		if unknown == nil || !Revokes(p.next, i.Key) || Revokes(p.now.All, i.Key) {
			continue
		}
		for _, m := range p.now.Members() {
			if !p.now.File.HasKey(m.Key) && inGroup(p.now.All, i.Group, m.Alias) {
				names = append(names, m.Alias)
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []string{"revoking the invitation would permanently remove " + printable.Some(slices.Compact(names))}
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
	return []string{printable.Listed("these keys were retired or removed, and would get rights back", lines)}
}
