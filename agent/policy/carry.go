package policy

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// A file from version control has no serial, and lacks the keep lines that commands have added since it was saved. That is not a request
// for a loss, so the lines are carried over. They must not shield a version from a loss that the file does ask for: dropUnreviewed sees
// to a new revoke line, and reopen to the rest.

// carried is what a change knows of the keep lines that it has carried over.
type carried struct {
	keeps   []acl.Keep
	surplus surplusLines // overrides the comments of the text in force
	exempt  int          // lines that do not count towards historyCeiling, or they would end all history once enough had piled up

	unshielded []*apiv1.PathChange // with --drop: what the file would change without these lines
}

// carryKeeps adds the keep lines in force to the completed text of a written file, unless that has a serial or is an edited copy.
func (p *change) carryKeeps(ctx context.Context, written, text []byte, o lossOptions) ([]byte, error) {
	if p.now == nil || p.origin.Serial > 0 || madeFrom(written, p.now.Signed) {
		return text, nil
	}
	bare := p.variant()
	if err := bare.replace(acl.SetHeader(text, p.network, p.serial)); err != nil {
		return nil, err
	}
	p.carried.surplus = surplusLines{}
	p.carried.surplus.read(p.now.Text, p.now.File)
	lines := p.linesInForce(bare.next.Lacks(p.now.File).Keeps)
	if len(lines) == 0 {
		return text, nil
	}
	if p.mode == byTexts {
		return p.carried.add(text, lines.prune(bare, demand{})), nil
	}
	options := previewOptions{voided: true}
	if o.drop {
		options.changes = &p.carried.unshielded
	}
	e, err := bare.preview(ctx, options)
	knowsAuthors := err == nil
	if !knowsAuthors && bare.revokesMore() {
		p.warn("cannot tell which `keep` lines are for the revoked keys, so none is carried over")
		return text, nil
	}
	var need demand
	if err == nil {
		need = lines.weigh(e)
	}
	if err == nil && !o.keep {
		err = p.reopen(ctx, bare, lines, e)
	}
	if err != nil {
		p.warn("cannot tell whether `keep` lines protect versions that this file should void: %v", err)
	}
	switch {
	case !o.routine(bare):
		need.history = 0
	case !o.keep:
		lines.addHiders(e)
	}
	if o.drop {
		need.current = 0
	}
	return p.carried.add(text, lines.prune(bare, need)), nil
}

// linesInForce returns these keep lines as the text in force has them.
func (p *change) linesInForce(keeps []acl.Keep) carriedLines {
	lines, surplus := carriedLines{}, surplusLines{}
	surplus.read(p.now.Text, p.now.File)
	for _, k := range keeps {
		k.Line = 0
		asked, marked := surplus[k]
		lines[k] = &carriedLine{keep: k, history: marked && len(asked) == 0, use: useCurrent} // until the agent says otherwise
	}
	source := strings.Split(string(p.now.Text), "\n")
	for _, k := range p.now.File.Keeps {
		if l := lines[acl.Keep{Version: k.Version, Whole: k.Whole}]; l != nil {
			l.number = k.Line
			l.text = strings.TrimSpace(source[k.Line-1])
		}
	}
	return lines
}

// reopen turns the kept versions that this very change would void into surplus, so that the admin decides about them again. They lose a
// rule that they had got back, or are dated after a new retirement. E is the effect of bare, the change without the lines.
func (p *change) reopen(ctx context.Context, bare *change, lines carriedLines, e *effect) error {
	before, err := previewWithout(ctx, p.unchanged(), bare.next.Lacks(p.now.File).Keeps)
	if err != nil {
		return err
	}
	late, err := p.writtenAfter(ctx, bare.retirements())
	if err != nil {
		return err
	}
	unaffected := map[record.Version]bool{}
	for _, v := range before.voided.all {
		unaffected[v.version] = !late[v.version]
	}
	for _, v := range e.voided.all {
		if unaffected[v.version] {
			continue
		}
		for _, l := range lines.covering(v.version) {
			p.carried.surplus.unask(l.keep, v.version)
		}
	}
	return nil
}

// addHiders adds lines for the deletes that matter only because they hide a carried value. Otherwise, taking the right of their author
// would need --keep on account of a line that is not in the file.
func (lines carriedLines) addHiders(e *effect) {
	undecided := e.current()
	for _, v := range e.voided.all {
		protected := slices.ContainsFunc(lines.covering(v.version), func(l *carriedLine) bool { return !l.history })
		if protected && !v.hiddenBy.IsZero() && !undecided[v.hiddenBy] && len(lines.covering(v.hiddenBy)) == 0 {
			k := acl.Keep{Version: v.hiddenBy}
			lines[k] = &carriedLine{keep: k, text: "keep     " + k.String(), use: useCurrent}
		}
	}
}

// add returns a text with these lines at its end.
func (c *carried) add(text []byte, lines []*carriedLine) []byte {
	end := "\n"
	if bytes.Contains(text, []byte("\r\n")) {
		end = "\r\n"
	}
	text = fmt.Appendf(nil, "%s%s", bytes.TrimRight(text, "\r\n"), end)
	for _, l := range lines {
		text = append(text, l.text+end...)
		c.keeps = append(c.keeps, l.keep)
		if !l.onlyHistory() {
			c.exempt++
		}
	}
	return text
}

// noteCarried counts the lines that the settled text still has.
func (p *change) noteCarried() {
	keeps := p.carried.keeps
	if n := len(keeps) - len(p.next.Lacks(&acl.File{Keeps: keeps}).Keeps); n > 0 {
		p.note("%s of the policy in force will be carried over; to remove such lines, apply an edited copy from `syncagent acl show`",
			api.Counted(n, "`keep` line"))
	}
}

// maxShielded bounds the paths that warnOfShielded names. The admin looks for a certain one, so a few examples would not do.
const maxShielded = 1000

// warnOfShielded names the paths that --drop leaves alone only because of carried lines. The admin may have deleted such a line from
// the file on purpose. E is the effect of the settled text.
func (p *change) warnOfShielded(e *effect) {
	going := e.current()
	var shielded Paths
	for _, change := range p.carried.unshielded {
		version, _, err := record.ParseVersion(cmp.Or(change.GetLost(), change.GetUndeleted()))
		if err != nil || going[version] { // a change without a version voids nothing
			continue
		}
		shielded.addUpTo(maxShielded, change)
	}
	if shielded.Count > 0 {
		p.warn("--drop leaves %s unchanged that only carried `keep` lines keep%s", api.Counted(shielded.Count, "path"), shielded.where())
		p.hint("`syncagent history PATH` shows who wrote such a value; " +
			"to drop it, delete its `keep` line from the output of `syncagent acl show`, and apply that copy with --drop")
	}
}
