package servicesedit

import (
	"cmp"
	"context"
	"slices"

	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/edition"
)

// Saved returns the published file for a repository, or nil if there is none, and the standing of the file that it would replace.
func Saved(ctx context.Context, env *cli.Env, file []byte) (text []byte, _ edition.Standing, err error) {
	opened, err := openFile(ctx, env)
	if err != nil || len(opened.Text) == 0 {
		return nil, edition.Edited, err
	}
	opened.published.newest = &opened.Signed // after a handover, only this host may have it
	standing, _ := opened.published.standing(file, edition.Stamp{})
	return editionText(&opened.Signed).Saved(), standing, nil
}

// Drifted reports whether a file in a repository asks for nothing, although another one has been published since it was saved or applied.
// It also returns the stamp for the next deploy to pass as earlier, which is zero for an edited file.
func Drifted(ctx context.Context, env *cli.Env, file []byte, earlier edition.Stamp) (bool, edition.Stamp, error) {
	policy, err := env.Policy(ctx)
	if err != nil {
		return false, edition.Stamp{}, err
	}
	p, err := readPublished(ctx, env, policy)
	standing, stamp := p.standing(file, earlier)
	return standing == edition.Drifted, stamp, err
}

func (p published) standing(file []byte, earlier edition.Stamp) (edition.Standing, edition.Stamp) {
	written := sourceOf(file)
	if written.repeats(p.newest) {
		return edition.StandingOfSame(file, p.newest.Text), edition.StampOf(p.newest.Network, written.whole, p.newest.Serial)
	}
	serial, unchanged := edition.Unchanged(written.whole, p.texts(), earlier)
	if unchanged && serial < p.newest.Serial {
		return edition.Drifted, edition.StampOf(p.newest.Network, written.whole, serial)
	}
	return edition.Edited, edition.Stamp{}
}

// texts returns the newest file and those before it that the store still has, the newest first.
func (p published) texts() (texts []edition.Text) {
	if p.newest == nil {
		return nil
	}
	files := slices.DeleteFunc(p.history(), func(s *services.Signed) bool { return s.Serial >= p.newest.Serial })
	slices.SortFunc(files, func(a, b *services.Signed) int { return cmp.Compare(b.Serial, a.Serial) })
	for _, s := range slices.CompactFunc(slices.Insert(files, 0, p.newest), (*services.Signed).Same) {
		texts = append(texts, editionText(s))
	}
	return texts
}

func editionText(s *services.Signed) edition.Text {
	return edition.Text{Network: s.Network, Serial: s.Serial, Body: forGit(s.Text)}
}
