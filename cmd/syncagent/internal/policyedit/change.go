package policyedit

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/edition"
	"syncagent/internal/record"
)

// change is a policy text on its way to replace the one in force.
type change struct {
	network record.NetworkID
	admins  acl.Admins
	signer  record.PublicKey
	now     *cli.Policy // nil: none is in force, which only a whole text may change

	serial    uint64        // the lowest that the new text may have
	others    []*acl.Signed // trusted texts with lines that must survive
	forks     []*acl.Signed // those of others that are not merged
	untrusted []*acl.Signed // they may be a thief's: their lines are listed, never taken

	// An edit may set these.
	origin     *acl.File          // what the new text is made from, if that is not the text in force
	reviewed   []acl.Keep         // versions that the admin keeps, even if their author is revoked
	distrusted []record.PublicKey // revoked keys of which only the reviewed versions stay
	edition    *uint64            // of the file that the text continues; nil: it starts a new one
	carried    carried
	merge      mergeMode
	once       bool // the command cannot start again from a newer policy
	handsOver  bool // the text replaces the admin keys, which no revert undoes
	confirms   bool // the command asks the members itself whether they have the text
	dryRun     bool // the text is checked, and not signed
	blind      bool // the dry run asks nothing about values, and continues if the file is outdated
	mayRepeat  bool // a text that says the same as the one in force is not signed
	fresh      bool // the text has no parent: it comes with a handover, and goes back to an earlier one

	// Only for a written file.
	strict    bool             // it must not have a new name that nobody has, even in a network without invitations
	shortened map[string]bool  // the full names for which it has short ones
	completed []byte           // its text with full names, and with the lines that it must not leave out
	closed    []acl.Invitation // that are retired, because a host that it revokes could return by them
	outdated  error            // it would undo changes that it has not seen
	ending    []string         // groups that it removes only after their hosts have ended their services

	text      []byte    // unsigned, without a parent
	next      *acl.File // the same, parsed
	warnings  []string  // to show before it is signed
	risks     []string  // losses that the admin must confirm
	rescued   []string  // what only --keep prevents, for a refusal that advises --drop
	keepsPast bool      // the values of the keys that the text puts out are meant to stay
	unchecked error     // why keep lines of a revoked key may have stayed
	leftovers leftovers // to delete once it is in force
	signed    []byte    // once it is in force
}

// mergeMode says which forks a change ends.
type mergeMode int

const (
	mergeNone     mergeMode = iota
	mergeComplete           // those whose changes it has
	mergeAll
)

// load asks the agent for what the change starts from.
func (p *change) load(ctx context.Context, env *cli.Env) (err error) {
	p.now, err = env.Policy(ctx)
	if err == nil {
		p.startFrom(p.now)
	}
	if api.CodeOf(err) != api.CodeNoPolicy {
		return err
	}
	log, err := askLog(ctx, env)
	p.serial = 1
	for _, t := range log {
		p.untrusted = append(p.untrusted, t.Signed)
		if t.Serial < acl.MaxLead { // other hosts may still have that text in force
			p.serial = max(p.serial, t.Serial+1)
		}
	}
	return err
}

func (p *change) startFrom(now *cli.Policy) {
	p.now, p.serial, p.others, p.untrusted = now, now.Serial+1, now.Others, now.Untrusted
	p.forks = acl.Forks(now.Signed, now.Others)
}

// base returns the signed text in force, or nil.
func (p *change) base() *acl.Signed {
	if p.now == nil {
		return nil
	}
	return p.now.Signed
}

// file returns the text in force, or nil.
func (p *change) file() *acl.File {
	if p.now == nil {
		return nil
	}
	return p.now.File
}

// unchanged returns a change that repeats the text in force.
func (p *change) unchanged() *change {
	return &change{network: p.network, now: p.now, next: p.now.File, text: acl.SetHeader(p.now.Text, p.network, p.serial)}
}

// repeats reports whether the new text says the same as the one in force.
func (p *change) repeats() bool {
	return acl.SameText(edition.Strip(p.text), edition.Strip(p.now.Text))
}

// revokesMore reports whether the new text revokes a key that is not revoked yet.
func (p *change) revokesMore() bool {
	return len(p.now.All.Lacks(&acl.File{Revoked: p.next.Revoked}).Revoked) > 0
}

// set takes the new text. It gets the network, the next serial unless it has a higher one, and the lines of other texts that must
// survive. The agent judges by those already, but only while it trusts their keys.
func (p *change) set(text []byte) error {
	file, err := acl.Parse(text)
	if err != nil {
		return err
	}
	p.serial = max(p.serial, file.Serial)
	if p.now != nil && p.merge == mergeAll {
		for _, fork := range p.untrusted { // a text can only merge lower ones
			p.serial = max(p.serial, fork.Serial+1)
		}
	}
	text = acl.SetHeader(text, p.network, p.serial)
	for _, other := range p.others {
		from := other.File
		if !slices.Contains(p.forks, other) {
			from = &acl.File{Revoked: from.Revoked}
		}
		with, taken, err := acl.Inherit(text, from)
		if err != nil { // a revocation must not fail for that
			p.warn(fmt.Sprintf("cannot take over the lines of %s", NameOf(other)), []string{err.Error()})
			continue
		}
		text = with
		p.warn("this takes over from "+NameOf(other), taken.Describe())
	}
	return p.replace(text)
}

// replace takes a text that has its header. An invalid one is kept too, so that no earlier text is signed in its place.
func (p *change) replace(text []byte) error {
	file, err := acl.Parse(text)
	p.text, p.next = text, cmp.Or(file, p.next)
	return err
}

// warn notes a warning that lists lines, if there are any.
func (p *change) warn(what string, lines []string) {
	if len(lines) > 0 {
		p.warnings = append(p.warnings, cli.Listed(what, lines))
	}
}

func (p *change) takeWarnings() []string {
	warnings := p.warnings
	p.warnings = nil
	return warnings
}

// NameOf names a signed text in a message.
func NameOf(text *acl.Signed) string {
	return fmt.Sprintf("policy %d (%x)", text.Serial, text.Hash[:6])
}

// hasSigned reports whether the key that signs the change has signed a text.
func (p *change) hasSigned(text *acl.Signed) bool {
	_, ok := text.SignedBy(p.network, []record.PublicKey{p.signer})
	return ok
}

// listForeignLines lists the revocations, retirements and kept versions that an admin key would sign for the first time, and those
// of untrusted keys that the text leaves out. Only the admin can tell which of them are a thief's.
func (p *change) listForeignLines(ctx context.Context, env *cli.Env) error {
	var left []string
	for _, text := range p.untrusted {
		left = append(left, p.next.Lacks(text.File).Describe()...)
	}
	slices.Sort(left)
	p.warn("these lines are void, because no trusted key has signed them; repeat those that you want with `acl revoke` and `acl retire`", slices.Compact(left))
	if p.now == nil || p.hasSigned(p.now.Signed) {
		return nil
	}
	log, err := askLog(ctx, env)
	if err != nil {
		return err
	}
	var own *acl.File
	if i := slices.IndexFunc(log, func(t LoggedText) bool { return p.hasSigned(t.Signed) }); i >= 0 {
		own = log[i].File
	}
	from := p.now.File
	if p.fresh {
		from = p.next
	}
	p.warn("this key signs for the first time what another admin key has added", own.Lacks(from).Describe())
	return nil
}

// withParent returns the text to sign, and the forks that it leaves open.
func (p *change) withParent(ctx context.Context, env *cli.Env) (text []byte, open []*acl.Signed, err error) {
	if p.now == nil || p.fresh {
		text, open = p.withoutParent()
		return text, open, nil
	}
	var merged []*acl.Signed
	for _, fork := range p.forks {
		ends, err := p.merges(ctx, env, fork)
		if err != nil {
			return nil, nil, err
		}
		if ends {
			merged = append(merged, fork)
		} else {
			open = append(open, fork)
		}
	}
	if p.now.File.Lineage() == nil { // whatever follows a text without a parent replaces its twins
		merged, open = p.forks, nil
	}
	void := p.untrusted
	if p.merge == mergeAll {
		merged, void = slices.Concat(merged, void), nil
	}
	return acl.SetLineage(p.text, acl.NextLineage(p.now.Signed, p.serial, p.now.Branch, merged, slices.Concat(open, void))), open, nil
}

// withoutParent is withParent for a text that replaces any policy. Its history has only the texts whose lines the command has taken or
// listed, so a fork on another host still raises an alarm there.
func (p *change) withoutParent() (text []byte, open []*acl.Signed) {
	for _, fork := range p.forks {
		if p.fresh && p.admins.Signed(fork) && !p.now.Descends(fork) {
			open = append(open, fork)
		}
	}
	seen := slices.DeleteFunc(slices.Concat(p.untrusted, p.others), func(t *acl.Signed) bool { return t.Serial >= p.serial || slices.Contains(open, t) })
	if len(seen) == 0 {
		return p.text, open
	}
	return acl.SetLineage(p.text, acl.FreshLineage(p.serial, rand.Text(), seen, open)), open
}

// merges reports whether the change ends a fork, and says which changes of the fork it lacks.
func (p *change) merges(ctx context.Context, env *cli.Env, fork *acl.Signed) (bool, error) {
	replaced := p.handsOver && !p.admins.Signed(fork) // the last chance to name what the fork has
	if p.merge == mergeNone && !replaced {
		return false, nil
	}
	log, err := askLog(ctx, env)
	if err != nil {
		return false, err
	}
	missing := MissingChanges(p.next, p.now.Signed, fork, log)
	if len(missing) > 0 {
		env.Warn("%s", cli.Listed("this lacks changes of "+NameOf(fork), missing))
	}
	return len(missing) == 0 || p.merge == mergeAll || replaced, nil
}

// MissingChanges returns the changes of a fork that a text lacks. If the log no longer has a text from before the fork, these are all
// lines in which the two differ.
func MissingChanges(text *acl.File, inForce, fork *acl.Signed, log []LoggedText) []string {
	differences := acl.Changes(text, fork.File)
	base := slices.IndexFunc(log, func(t LoggedText) bool { return inForce.Descends(t.Signed) && fork.Descends(t.Signed) })
	if base < 0 {
		return differences
	}
	changes := acl.Changes(log[base].File, fork.File)
	return slices.DeleteFunc(differences, func(line string) bool {
		_, changed := slices.BinarySearch(changes, line)
		return !changed
	})
}

// LoggedText is a text that the agent keeps.
type LoggedText struct {
	*acl.Signed
	InForce, Untrusted, Unmerged bool
}

// askLog returns the texts that the agent keeps, the highest first.
func askLog(ctx context.Context, env *cli.Env) ([]LoggedText, error) {
	r, err := cli.Ask(ctx, env, env.Agent().Policy.Log, &apiv1.LogRequest{})
	if err != nil {
		return nil, err
	}
	return ParseLog(r)
}

// ParseLog returns the texts of an answer to Log.
func ParseLog(r *apiv1.LogResponse) (log []LoggedText, err error) {
	for _, t := range r.GetTexts() {
		signed, err := acl.ParseSigned(t.GetSigned())
		if err != nil {
			return nil, err
		}
		log = append(log, LoggedText{signed, t.GetInForce(), t.GetUntrusted(), t.GetUnmerged()})
	}
	return log, nil
}
