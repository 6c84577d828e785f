package policy

import (
	"context"
	"slices"

	"syncagent/acl"
)

// A full policy must not stop a command that takes rights away. Keep lines of superseded versions then make way for the new lines.

// makeRoom removes from the text of the change what linesToPrune chooses.
func (p *change) makeRoom(ctx context.Context, needed, optional []acl.Keep) error {
	pruned, err := p.linesToPrune(ctx, p.text, needed, optional)
	if err != nil {
		return err
	}
	return p.removeKeeps(pruned)
}

// withKeeps returns a text with further keep lines, and without those that must make way for them.
func (p *change) withKeeps(ctx context.Context, text []byte, keeps []acl.Keep) ([]byte, error) {
	pruned, err := p.linesToPrune(ctx, text, keeps, nil)
	if err != nil {
		return nil, err
	}
	text, err = acl.RemoveKeeps(text, pruned)
	if err != nil {
		return nil, err
	}
	return acl.AddKeeps(text, keeps)
}

func (p *change) removeKeeps(keeps []acl.Keep) error {
	if len(keeps) == 0 {
		return nil
	}
	text, err := acl.RemoveKeeps(p.text, keeps)
	if err != nil {
		return err
	}
	return p.replace(text)
}

// linesToPrune returns the keep lines in force that must leave a text to make room for new ones, and warns of them. No path changes
// without them. The optional lines count twice, because they get only half of the free room. If even the needed lines would not fit,
// it returns none, and the caller refuses the change.
func (p *change) linesToPrune(ctx context.Context, text []byte, needed, optional []acl.Keep) ([]acl.Keep, error) {
	draft := p.variant()
	draft.handover = p.handover
	if err := draft.replace(text); err != nil {
		return nil, err
	}
	room, wanted := roomIn(draft.text, draft.next), len(needed)+2*len(optional)
	if p.now == nil || room.free >= wanted {
		return nil, nil
	}
	adding := slices.Concat(needed, optional)
	lines := p.linesInForce(p.now.File.Keeps)
	for _, k := range slices.Concat(draft.next.Lacks(p.now.File).Keeps, adding, p.reviewed) {
		delete(lines, k)
	}
	if err := lines.weighBeside(ctx, draft, adding); err != nil {
		p.warn("cannot tell which `keep` lines are for superseded versions, so none is pruned: %v", err)
		return nil, nil
	}
	pruned, room := lines.makeWay(room, wanted)
	if len(pruned) == 0 || room.free < len(needed) {
		return nil, nil
	}
	p.warnOfPruned(len(pruned), prunedSuperseded)
	return pruned, nil
}

// weighBeside finds the use that the lines have in a draft, once it has gained others. It changes the draft.
func (lines carriedLines) weighBeside(ctx context.Context, draft *change, adding []acl.Keep) error {
	if err := draft.removeKeeps(lines.keeps()); err != nil {
		return err
	}
	text, err := acl.AddKeeps(draft.text, adding[:min(len(adding), roomIn(draft.text, draft.next).free)])
	if err != nil {
		return err
	}
	draft.text = text
	e, err := draft.preview(ctx, previewOptions{voided: true})
	if err != nil {
		return err
	}
	lines.weigh(e)
	for _, v := range e.voided.all {
		if v.hiddenBy.IsZero() || len(lines.covering(v.hiddenBy)) > 0 {
			continue
		}
		for _, l := range lines.covering(v.version) { // the change voids the later version, so the path may fall back to this one
			l.use = useCurrent
		}
	}
	return nil
}

// makeWay takes out lines until so many are free, the history first. It returns them, and the room that results.
func (lines carriedLines) makeWay(room keepRoom, wanted int) (pruned []acl.Keep, _ keepRoom) {
	for _, matches := range []func(*carriedLine) bool{(*carriedLine).onlyHistory, (*carriedLine).changesNoPath} {
		for _, l := range lines.leastUsefulFirst() {
			if room.free >= wanted || !matches(l) || lines.hiddenBy(l) {
				continue
			}
			delete(lines, l.keep)
			pruned = append(pruned, l.keep)
			room = roomWith(room.used-1, room.size-len(l.text)-len("\n"))
		}
	}
	return pruned, room
}
