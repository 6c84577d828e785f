package policy

import (
	"bytes"
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/edition"
	"syncagent/internal/record"
	"syncagent/internal/text/lazyregexp"
)

// A repository has the policy as a file that stands for no single signed text. Commands change the policy beside it, which is drift.

var serialLine = lazyregexp.New(`(?m)^[ \t]*serial[ \t]+\d+.*\n`)

// forGit returns a text without the lines that belong to one signed text: serial, parent, history, handovers and signatures.
func forGit(network record.NetworkID, text []byte) []byte {
	text = acl.SetHeader(acl.WithHandovers(text, nil), network, 1)
	return []byte(serialLine().ReplaceAllString(string(text), ""))
}

func editionText(s *acl.Signed) edition.Text {
	return edition.Text{Network: s.Network, Serial: s.Serial, Body: forGit(s.Network, s.Text)}
}

func (b *Base) stampOf(file []byte, serial uint64) edition.Stamp {
	return edition.StampOf(b.network, forGit(b.network, file), serial)
}

// Saved returns the policy in force, which must exist, as a file for a repository.
func (b *Base) Saved() []byte { return editionText(b.now.Signed).Saved() }

// Standing says how a file in a repository relates to the policy in force, which must exist.
func (b *Base) Standing(ctx context.Context, file []byte) (edition.Standing, error) {
	c, err := b.Compare(ctx, File{Text: file, Strict: true})
	switch {
	case c.Drift:
		return edition.Drifted, nil
	case c.Repeats:
		return edition.StandingOfSame(file, b.now.Text), nil
	case isMisfit(err):
		return edition.Edited, nil
	}
	return edition.Edited, err
}

// isMisfit reports whether a plan has failed because of its file, such as one that is invalid, or names a revoked host.
func isMisfit(err error) bool {
	code := api.CodeOf(err)
	return code == api.CodeBadPolicy || code == api.CodePrecondition || code == api.CodeWrongNetwork
}

// isUnchanged reports whether a file is as it was when it was last saved or applied, and returns the serial of the policy of that time.
func (b *Base) isUnchanged(ctx context.Context, file File) (serial uint64, unchanged bool, err error) {
	if b.now == nil {
		return 0, false, nil
	}
	if f, invalid := acl.Parse(acl.Unsigned(file.Text)); invalid != nil || f.Serial > b.now.Serial || b.isForeign(f) {
		return 0, false, nil //nolint:nilerr // the plan of such a file says what is wrong with it
	}
	log, err := b.agent.Log(ctx)
	if err != nil {
		return 0, false, err
	}
	texts := []edition.Text{editionText(b.now.Signed)}
	for _, t := range log {
		if !t.Untrusted && t.Serial < b.now.Serial && b.now.Descends(t.Signed) {
			texts = append(texts, editionText(t.Signed))
		}
	}
	serial, unchanged = edition.Unchanged(forGit(b.network, file.Text), texts, file.Earlier)
	return serial, unchanged, nil
}

func (b *Base) isForeign(f *acl.File) bool {
	return f.Network != (record.NetworkID{}) && f.Network != b.network
}

// withEdition returns the text to sign with the comments of its edition. They precede the first identity line that a written file does not
// have itself, which deletedLines relies on.
func (p *change) withEdition(text []byte) []byte {
	m := edition.Mark{Edition: p.serial}
	m.Text = edition.Text{Network: p.network, Serial: p.serial, Body: forGit(p.network, text)}
	if p.written.edition != nil {
		m.Edition = *p.written.edition
	}
	switch {
	case p.written.stamped != nil:
		m.Applied = p.stampOf(p.written.stamped, p.serial)
	case p.now != nil:
		m.Applied = edition.LastApplied(editionText(p.now.Signed))
	}
	lines := slices.Collect(bytes.Lines(text))
	end := len(lines)
	if file, err := acl.Parse(text); err == nil && p.written.own != nil {
		for _, id := range file.Identities {
			if !p.written.own.HasKey(id.Key) {
				end = min(end, id.Line-1)
			}
		}
	}
	return append(m.After(slices.Concat(lines[:end]...)), edition.Strip(slices.Concat(lines[end:]...))...)
}

// deletedLines returns the keys whose identity lines a written file had when it last stood for a signed text, and has no longer.
//
// The signed text may have lines that the file never had: for an invited host that the file only names, and for a rebuilt one. They count
// only once the file has been saved with them. Otherwise, taking the one rule of a host would remove that host.
func (p *change) deletedLines(written []byte) map[record.PublicKey]bool {
	seen, deleted := p.written.seen, map[record.PublicKey]bool{}
	if seen == nil {
		return deleted
	}
	saved := madeFrom(written, seen) || edition.SavedFrom(written) == seen.Serial
	if !saved && edition.SavedFrom(seen.Text) != seen.Serial { // without its comment, it may be a command's
		return deleted
	}
	marked, fileLines := markedLines(seen, addedMark), edition.FileLines(seen.Text, seen.Serial)
	heirs := p.heirs()
	for _, id := range seen.File.Identities {
		isHeir := slices.ContainsFunc(heirs, func(heir acl.Identity) bool { return heir.Key == id.Key })
		had := saved || id.Line <= fileLines || (!marked(id.Line) && !isHeir)
		deleted[id.Key] = had && !p.origin.HasKey(id.Key)
	}
	return deleted
}
