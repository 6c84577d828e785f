package policy

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/internal/edition"
	"syncagent/internal/record"
)

// File is the edit that replaces the text in force by one that somebody wrote.
type File struct {
	Name      string // for messages
	Text      []byte
	OnLoss    OnLoss
	Merge     bool // end all forks, even if the file lacks some of their changes
	Overwrite bool // undo the changes that the file has not seen
	Strict    bool // refuse a new name that nobody has, even in a network without invitations

	// A deploy sets these.
	Deployed bool              // the file is a repository's, even if it is a copy or overwrites: see Comparison.Drift
	Services services.Outlines // that the same run publishes; nil: it has no services file
	Earlier  edition.Stamp     // Comparison.Stamp of an earlier deploy, or zero

	partOf *acl.File // the written file for which this is the interim text
}

// writtenFile is what a change has found out about its File.
type writtenFile struct {
	shortened map[string]bool // the full names for which it has short ones
	completed []byte          // its text with full names, and with the lines that it must not leave out
	outdated  error           // it would undo changes that it has not seen
	edition   *uint64         // that the new text continues; nil: it starts a new one

	name    string
	own     *acl.File                 // its own lines; nil: the change has no file
	stamped []byte                    // its text, if the signed one is to record it as the last applied file
	seen    *acl.Signed               // the last text that it has seen; nil: the agent does not have that
	removed map[record.PublicKey]bool // the invited hosts whose lines it deletes
}

// textName returns what messages call the new text.
func (p *change) textName() string { return cmp.Or(p.written.name, "this policy") }

func (f File) text(ctx context.Context, p *change) ([]byte, error) {
	p.merge = mergeComplete
	if f.Merge {
		p.merge = mergeAll
	}
	completed, err := p.prepare(ctx, f)
	if err != nil {
		return nil, err
	}
	p.written.completed = completed
	next, err := acl.Parse(completed)
	if err != nil {
		return nil, err
	}
	if !f.Overwrite {
		err = p.refuseOutdated(f.Name, next)
	}
	if err != nil && p.mode == toSign && f.OnLoss != Drop && p.wasApplied(next) {
		return nil, nil
	}
	if p.mode == byTexts && errors.Is(err, ErrOutdated) {
		p.written.outdated = err
	} else if err != nil {
		return nil, err
	}
	completed, p.Closed, err = p.closeWaysBack(ctx, completed, next)
	if err != nil {
		return nil, err
	}
	copied := p.now != nil && isCopy(f.Text, p.origin, p.now.Signed)
	if len(p.Closed) == 0 && !copied { // the file has not seen those retirements
		p.written.edition = new(edition.Of(f.Text))
	}
	if f.Deployed || (!copied && !f.Overwrite) { // any other file is a change beside the repository
		p.written.stamped = f.Text
	}
	p.written.name = f.Name
	p.written.own = cmp.Or(f.partOf, p.origin)
	p.mayRepeat, err = p.needsNoSignature(ctx, next)
	if err != nil {
		return nil, err
	}
	for _, w := range newWarnings(p.file(), p.origin, next) {
		p.warn("%s: %s", f.Name, w) // no caution, which would bring a question
	}
	if p.now != nil && len(next.Invitations())+len(acl.CompileFile(p.network, next).Members()) == 0 {
		p.risk("this removes every host from the network: to change only rules, edit the output of `syncagent acl show`")
	}
	return p.carryKeeps(ctx, f.Text, completed, f.OnLoss.options())
}

func (f File) guard(ctx context.Context, p *change) error {
	return p.guardWholeText(ctx, f.Services, f.OnLoss)
}

// guardWholeText runs the guards for an edit that may change any line. See guardCuts for next.
func (p *change) guardWholeText(ctx context.Context, next services.Outlines, onLoss OnLoss) error {
	ended := p.endedServices(ctx)
	p.noteLostRegistrations(ctx, ended.lost)
	if err := p.guardServices(ctx, ended, onLoss); err != nil {
		return err
	}
	if err := p.guardCuts(ctx, next, onLoss); err != nil {
		return err
	}
	return p.guardLoss(ctx, onLoss.options())
}

// needsNoSignature reports whether signing the text in force again would bring nothing. A new signature may be what the admin is after,
// and so may a higher serial or the end of a fork.
func (p *change) needsNoSignature(ctx context.Context, next *acl.File) (bool, error) {
	if p.now == nil || p.merge == mergeAll || !p.hasSigned(p.now.Signed) || next.Serial > p.now.Serial {
		return false, nil
	}
	if len(p.forks) == 0 {
		return true, nil
	}
	log, err := p.agent.Log(ctx)
	ends := func(fork *acl.Signed) bool { return len(MissingChanges(next, p.now.Signed, fork, log)) == 0 }
	return !slices.ContainsFunc(p.forks, ends), err
}

// newWarnings returns the warnings of `acl check` that the next text has, and the text in force has not. That one may be nil.
// The line numbers are those of the text as it was written: the command may have added lines, which also cure some warnings.
func newWarnings(now, written, next *acl.File) (warnings []acl.Warning) {
	known := map[string]int{}
	if now != nil {
		for _, w := range acl.Lint(now) {
			known[w.Msg]++
		}
	}
	lines := map[string][]int{}
	for _, w := range acl.Lint(written) {
		lines[w.Msg] = append(lines[w.Msg], w.Line)
	}
	for _, w := range acl.Lint(next) {
		w.Line = 0
		if left := lines[w.Msg]; len(left) > 0 {
			w.Line = left[0]
			lines[w.Msg] = left[1:]
		}
		known[w.Msg]--
		if known[w.Msg] < 0 {
			warnings = append(warnings, w)
		}
	}
	return warnings
}

// prepare checks a text that somebody wrote, and adds the lines that it leaves out.
func (p *change) prepare(ctx context.Context, f File) ([]byte, error) {
	name, text := f.Name, f.Text
	file, err := acl.Parse(acl.Unsigned(text))
	if err != nil {
		return nil, Invalid(name, err)
	}
	if p.isForeign(file) {
		return nil, api.Errorf(api.CodeWrongNetwork, "%s is for network %s, this is %s", name, file.Network, p.network).
			WithHint("check that this is the fleet you mean; to use the text for it, remove its network line")
	}
	p.written.seen, err = p.lastSeen(ctx, text, file)
	if err != nil {
		return nil, err
	}
	text, err = p.resolveNames(ctx, f, file)
	if err != nil {
		return nil, err
	}
	file, err = parseWritten(name, text)
	if err != nil {
		return nil, err
	}
	return p.completeAndTest(ctx, name, text, file)
}
