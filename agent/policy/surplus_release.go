package policy

import (
	"bytes"
	"context"
	"slices"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// withoutSurplus returns the text after releaseSurplus, or nil if that changes nothing. It must follow dropUnreviewed, which would not
// recognise the lines of a revoked key once they are split. A revocation neither waits long for this step nor fails by it.
func (o lossOptions) withoutSurplus(ctx context.Context, p *change, e *effect) ([]byte, error) {
	if o.revokes != "" {
		var cancel context.CancelFunc
		ctx, cancel = p.agent.WithTimeout(ctx, shortTimeout)
		defer cancel()
	}
	released := *p
	err := releaseSurplus(ctx, &released, o, e)
	switch {
	case err == nil && !bytes.Equal(released.text, p.text):
		return released.text, nil
	case err != nil && o.revokes != "":
		p.warn("cannot check the `keep` lines for the history, so paths may fall back to their versions: %v", err)
		return nil, nil
	}
	return nil, err
}

// releaseSurplus makes sure that the surplus of a keep line shields nothing from a change. A line that would do so is replaced by lines
// for the single versions that stay. In a routine change that concerns only current values, about which the admin has to decide.
func releaseSurplus(ctx context.Context, p *change, o lossOptions, e *effect) error {
	if p.InForce() == nil {
		return nil
	}
	lines := p.surplus()
	for _, k := range p.reviewed {
		delete(lines, k)
	}
	if len(lines) == 0 {
		return nil
	}
	bare, err := previewWithout(ctx, p, lines.keeps())
	if err != nil {
		return err
	}
	current := slices.Concat(bare.Values.versions, bare.Undeleted.versions)
	if o.keep {
		lines.ask(current)
	}
	text, err := lines.mark(p.text)
	if err != nil {
		return err
	}
	if err := p.replace(text); err != nil {
		return err
	}
	// A delete that hides only surplus needs no decision: both become void here, and keepHistory keeps them together.
	// A lost value does not fall back to surplus with --drop, so a preview must not show that either.
	onlyCurrent := o.routine(p) && (o.keep || e.Undeleted.Count+e.Values.Older == 0)
	if onlyCurrent && !slices.ContainsFunc(current, lines.isSurplus) {
		return nil
	}
	going, err := goingVersions(ctx, p, lines, bare.voided.all)
	if err != nil {
		return err
	}
	if onlyCurrent && !slices.ContainsFunc(current, func(v record.Version) bool { return going[v] }) {
		return nil
	}
	if err := lines.makeRoomForParts(ctx, p, bare.voided.all, going); err != nil {
		return err
	}
	return lines.splitOrPrune(p, bare.voided.all, going)
}

// previewWithout returns the effect that a change would have without these lines.
func previewWithout(ctx context.Context, p *change, lines []acl.Keep) (_ *effect, err error) {
	without := *p
	without.text, err = acl.RemoveKeeps(p.text, lines)
	if err != nil {
		return nil, err
	}
	return without.preview(ctx, previewOptions{voided: true})
}

func (s surplusLines) isSurplus(v record.Version) bool {
	line, found := s.lineOf(v)
	return found && !s[line][v.Index]
}

// goingVersions returns the versions that a change is meant to void, of those that it would void without the lines. A surplus version
// goes if it loses its rule only now, if its author is no longer trusted with it, or if it would take the place of one that goes.
func goingVersions(ctx context.Context, p *change, lines surplusLines, voided []voidedVersion) (map[record.Version]bool, error) {
	before, err := previewWithout(ctx, p.unchanged(), lines.keeps())
	if err != nil {
		return nil, err
	}
	distrusted, err := distrustedVersions(ctx, p)
	if err != nil {
		return nil, err
	}
	unaffected := map[record.Version]bool{}
	for _, v := range before.voided.all {
		unaffected[v.version] = !distrusted[v.version]
	}
	going := map[record.Version]bool{}
	for _, v := range voided { // a version follows the one that hides it
		if lines.isSurplus(v.version) {
			going[v.version] = !unaffected[v.version] || going[v.hiddenBy]
		} else if _, asked := lines.lineOf(v.version); !asked {
			going[v.version] = true
		}
	}
	return going, nil
}

// distrustedVersions returns what keys wrote after the retirement that a change gives them, and all of the keys whose names it takes.
func distrustedVersions(ctx context.Context, p *change) (map[record.Version]bool, error) {
	trustedUntil := p.retirements()
	for _, k := range p.next.Former {
		if p.now.File.AliasOf(k.Key) != "" {
			trustedUntil[k.Key] = time.Time{}
		}
	}
	return p.writtenAfter(ctx, trustedUntil)
}

// retirements returns those that the change adds or moves to an earlier time.
func (p *change) retirements() map[record.PublicKey]time.Time {
	until := map[record.PublicKey]time.Time{}
	for _, r := range p.now.File.Lacks(p.next).Retired {
		until[r.Key] = r.Until
	}
	return until
}

// writtenAfter returns the versions that each key has dated after its time.
func (p *change) writtenAfter(ctx context.Context, trustedUntil map[record.PublicKey]time.Time) (map[record.Version]bool, error) {
	versions := map[record.Version]bool{}
	for key, until := range trustedUntil {
		written, err := p.agent.Written(ctx, &apiv1.WrittenRequest{Author: key.String()})
		if err != nil {
			return nil, err
		}
		for _, w := range written {
			v, _, err := record.ParseVersion(w.GetEntry().GetVersion())
			if err != nil {
				return nil, err
			}
			versions[v] = v.HLC.Time().After(until)
		}
	}
	return versions, nil
}

// ending returns the lines that cover a version which goes.
func (s surplusLines) ending(voided []voidedVersion, going map[record.Version]bool) surplusLines {
	ended := surplusLines{}
	for _, v := range voided {
		for _, line := range []acl.Keep{{Version: v.version}, wholeWrite(v.version)} {
			if going[v.version] && s[line] != nil {
				ended[line] = s[line]
			}
		}
	}
	return ended
}

// parts returns single lines for the versions of these lines that stay: those that were asked for, and the other current ones.
func (s surplusLines) parts(voided []voidedVersion, going map[record.Version]bool) (asked, others []acl.Keep) {
	for line, indexes := range s {
		for i := range indexes {
			line.Version.Index = i
			asked = append(asked, acl.Keep{Version: line.Version})
		}
	}
	for _, v := range voided {
		if s.isSurplus(v.version) && !v.superseded && !going[v.version] {
			others = append(others, acl.Keep{Version: v.version})
		}
	}
	return asked, others
}

// makeRoomForParts makes room for split.
func (s surplusLines) makeRoomForParts(ctx context.Context, p *change, voided []voidedVersion, going map[record.Version]bool) error {
	ended := s.ending(voided, going)
	text, err := acl.RemoveKeeps(p.text, ended.keeps())
	if err != nil {
		return err
	}
	pruned, err := p.linesToPrune(ctx, text, slices.Concat(ended.parts(voided, going)), nil)
	if err != nil {
		return err
	}
	return p.removeKeeps(pruned)
}

// split replaces each line that covers a version which goes by its parts.
func (s surplusLines) split(p *change, voided []voidedVersion, going map[record.Version]bool) error {
	ended := s.ending(voided, going)
	asked, others := ended.parts(voided, going)
	text, err := acl.RemoveKeeps(p.text, ended.keeps())
	if err != nil {
		return err
	}
	singles := slices.SortedFunc(slices.Values(slices.Concat(asked, others)), newerFirst)
	text, err = acl.AddKeeps(text, singles)
	if err != nil { // the text is valid, so only its limits can refuse the lines
		return roomIn(p.text, p.next).refuseBy("nothing is changed, since only a part of some kept writes would stay", len(singles),
			"keep these writes whole: use `syncagent acl apply --keep`",
			wayRewrite+";\n    then remove the `keep` lines of the earlier writes")
	}
	text, err = surplusOf(others, nil).mark(text)
	if err != nil {
		return err
	}
	return p.replace(text)
}
