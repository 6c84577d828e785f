package policy

import (
	"context"
	"slices"

	"syncagent/acl"
)

// settle completes the text by what only the agent knows, and returns the effect of the result. Each step can change that of the next:
// the hosts of a revoked invitation may have kept versions, and without those other values are lost.
func settle(ctx context.Context, p *change, loss lossOptions, options previewOptions) (*effect, error) {
	e, err := p.preview(ctx, options)
	release := func(p *change, e *effect) ([]byte, error) { return loss.withoutSurplus(ctx, p, e) }
	// Pruning is no step of its own: a preview after it would list the pruned versions among those to keep.
	keepAll := func(p *change, e *effect) ([]byte, error) {
		if err := makeRoomForVoided(ctx, p, e); err != nil {
			return nil, err
		}
		return keepVoided(p, e)
	}
	keep := func(p *change, e *effect) ([]byte, error) {
		if err := p.makeRoom(ctx, loss.linesForLost(p, e), nil); err != nil {
			return nil, err
		}
		return loss.keepLost(p, e)
	}
	steps := []func(*change, *effect) ([]byte, error){expelHosts}
	switch {
	case loss.keepAll:
		steps = append(steps, keepAll)
	case loss.keep:
		steps = append(steps, dropUnreviewed, release, keep)
	default:
		steps = append(steps, dropUnreviewed, release)
	}
	for _, step := range steps {
		if err != nil {
			break
		}
		var text []byte
		text, err = step(p, e)
		if err != nil || text == nil {
			continue
		}
		if err := p.replace(text); err != nil {
			return e, err
		}
		e, err = p.preview(ctx, options)
	}
	p.noteCarried()
	if err == nil {
		p.warnOfShielded(e)
	}
	return e, err
}

// expelHosts revokes the hosts of a revoked invitation by their keys, so that they cannot come back in another way.
func expelHosts(p *change, e *effect) ([]byte, error) {
	if len(e.expelled) == 0 {
		return nil, nil
	}
	text, _, err := acl.Inherit(p.text, &acl.File{Revoked: e.expelled})
	if err != nil {
		return nil, err
	}
	var names []string
	for _, host := range e.expelled {
		name := host.Key.String()
		if p.now != nil {
			name = p.now.All.AliasOf(host.Key)
		}
		names = append(names, name)
		if p.now != nil && p.now.Member(host.Key) {
			p.expelled = append(p.expelled, name)
		}
	}
	p.cautionOf("this also revokes the hosts that came by the invitation", names)
	return text, nil
}

// dropUnreviewed removes the keep lines that were written before their author was revoked, as by `apply --keep`. Nobody has
// reviewed those versions with a break-in in mind. The same goes for the keys that the admin distrusts only now.
func dropUnreviewed(p *change, e *effect) ([]byte, error) {
	if len(e.kept) == 0 {
		return nil, nil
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
			case !Revokes(f, author), slices.Contains(p.distrusted, author):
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
