package policy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/internal/text/printable"
)

// Diff is all that a file would change, with nothing refused and nothing kept.
type Diff struct {
	Lines  []string // as from acl.Changes
	Rights []acl.RightChange
	Paths  []*apiv1.PathChange // sorted
	Losses Losses

	Findings []Finding // about how the text was completed, and the services that hosts lose
	Warnings []Finding // about the losses, and why the file would be refused
}

// DiffFile compares a file with the policy in force. It needs the right to read all values. The findings are valid even with an error.
func DiffFile(ctx context.Context, agent Agent, name string, text []byte) (*Diff, error) {
	d := &Diff{}
	now, err := askPolicy(ctx, agent)
	if err != nil {
		return d, err
	}
	p := examine(agent, now)
	defer func() { d.Findings = p.Findings }()
	undone, err := p.setUnguarded(ctx, File{Name: name, Text: text})
	if err != nil {
		return d, err
	}
	e, err := settle(ctx, p, lossOptions{}, previewOptions{rights: true, askReaders: true, changes: &d.Paths})
	if err != nil {
		return d, inforce.NeedsRead(err, "/")
	}
	ended := p.endedServices(ctx)
	p.warnOfLostServices(ctx, ended.lost)
	if ended.unread != nil {
		return d, ended.unread
	}
	d.Lines, d.Rights, d.Losses = acl.Changes(now.File, p.next), e.rights, e.Losses
	slices.SortFunc(d.Paths, func(a, b *apiv1.PathChange) int { return cmp.Compare(a.GetPath(), b.GetPath()) })
	d.Warnings = slices.Concat(p.takeCautions(),
		warnings(slices.Concat(e.undeletedLines(), e.displacingLines(), e.stranded())...),
		warnings(slices.Concat(exposures(p, e), lossLines(e.Reads, 0))...))
	if len(undone) > 0 {
		line := printable.Listed("`syncagent acl apply` refuses this file, because it would undo these later changes", undone)
		d.Warnings = append(d.Warnings, Finding{Warning, line})
	}
	for _, group := range ended.removed {
		line := fmt.Sprintf("`syncagent acl apply` refuses to remove %s while the services file has services for it", group)
		d.Warnings = append(d.Warnings, Finding{Warning, line})
	}
	if lines := describeCuts(p.cuts(ctx, nil)); len(lines) > 0 {
		line := printable.Listed("`syncagent acl apply` refuses to take these rules from running services", lines)
		d.Warnings = append(d.Warnings, Finding{Warning, line})
	}
	return d, nil
}

// setUnguarded completes a file as its edit would, and takes the text. It returns the later changes that the file would undo.
func (p *change) setUnguarded(ctx context.Context, f File) (undone []string, err error) {
	text, err := p.prepare(ctx, f)
	if err != nil {
		return nil, err
	}
	next, err := acl.Parse(text)
	if err != nil {
		return nil, err
	}
	undone = p.undoneBy(next)
	text, _, err = p.closeWaysBack(ctx, text, next)
	if err != nil {
		return nil, err
	}
	text, err = p.carryKeeps(ctx, f.Text, text, lossOptions{})
	if err != nil {
		return nil, err
	}
	return undone, p.set(text)
}
