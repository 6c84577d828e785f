package policy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"syncagent/acl"
	"syncagent/agent/inforce"
	"syncagent/internal/edition"
	"syncagent/internal/record"
)

// change is a policy text on its way to replace the one in force.
type change struct {
	Base    // a copy, which an edit may change
	*Report // shared with the variants of the change
	mode    mode

	// An edit may set these.
	origin     *acl.File          // what the new text is made from, if that is not the text in force
	reviewed   []acl.Keep         // versions that the admin keeps, even if their author is revoked
	distrusted []record.PublicKey // revoked keys of which only the reviewed versions stay
	alreadyOut record.PublicKey   // the revoked or retired key that a repeated command names
	merge      mergeMode
	handover   handoverMode
	mayRepeat  bool // a text that says the same as the one in force is not signed
	written    writtenFile
	carried    carried

	text []byte    // unsigned, without a parent
	next *acl.File // the same, parsed

	// The guards collect these.
	cautions  []Finding // for the warnings of the question
	risks     []Finding // for the risks of the question
	rescued   []string  // what only --keep prevents, for a refusal that advises --drop
	expelled  []string  // the names of the members that go with a revoked invitation
	keepsPast bool      // the values of the keys that the text puts out are meant to stay
}

// mode says what a change is made for.
type mode int

const (
	toSign  mode = iota
	dryRun       // all guards run, and nothing is signed
	byTexts      // a dry run that asks nothing about values, and continues if the file is outdated
)

// handoverMode says what a change does to the admin keys.
type handoverMode int

const (
	sameAdmins      handoverMode = iota
	newAdmins                    // no revert undoes that
	newAdminsAfresh              // the text also goes back to an earlier one, and has no parent
)

func (p *change) handsOver() bool { return p.handover != sameAdmins }
func (p *change) goesBack() bool  { return p.handover == newAdminsAfresh }

// examine returns a change of a policy that the caller has asked for, and that nobody is to sign.
func examine(agent Agent, now *inforce.Policy) *change {
	p := &change{Base: Base{agent: agent, network: now.Network}, Report: &Report{}, mode: dryRun}
	p.startFrom(now)
	return p
}

// variant returns a change without a text, to find out what another text would do.
func (p *change) variant() *change { return &change{Base: p.Base, Report: p.Report} }

// mergeMode says which forks a change ends.
type mergeMode int

const (
	mergeNone     mergeMode = iota
	mergeComplete           // those whose changes it has
	mergeAll
)

// file returns the text in force, or nil.
func (p *change) file() *acl.File {
	if p.now == nil {
		return nil
	}
	return p.now.File
}

// unchanged returns a change that repeats the text in force.
func (p *change) unchanged() *change {
	same := p.variant()
	same.text, same.next = acl.SetHeader(p.now.Text, p.network, p.serial), p.now.File
	return same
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
			p.cautionOf(fmt.Sprintf("cannot take over the lines of %s", NameOf(other)), []string{err.Error()})
			continue
		}
		text = with
		p.cautionOf("this takes over from "+NameOf(other), taken.Describe())
	}
	return p.replace(text)
}

// replace takes a text that has its header. An invalid one is kept too, so that no earlier text is signed in its place.
func (p *change) replace(text []byte) error {
	file, err := acl.Parse(text)
	p.text, p.next = text, cmp.Or(file, p.next)
	return err
}

// hasSigned reports whether the key that signs the change has signed a text.
func (p *change) hasSigned(text *acl.Signed) bool {
	_, ok := text.SignedBy(p.network, []record.PublicKey{p.signer})
	return ok
}

// listForeignLines lists the revocations, retirements and kept versions that an admin key would sign for the first time, and those
// of untrusted keys that the text leaves out. Only the admin can tell which of them are a thief's.
func (p *change) listForeignLines(ctx context.Context) error {
	var left []string
	for _, text := range p.untrusted {
		left = append(left, p.next.Lacks(text.File).Describe()...)
	}
	slices.Sort(left)
	p.cautionOf("these lines are void, because no trusted key has signed them; repeat those that you want with `acl revoke` and `acl retire`", slices.Compact(left))
	if p.now == nil || p.hasSigned(p.now.Signed) {
		return nil
	}
	log, err := p.agent.Log(ctx)
	if err != nil {
		return err
	}
	var own *acl.File
	if i := slices.IndexFunc(log, func(t LoggedText) bool { return p.hasSigned(t.Signed) }); i >= 0 {
		own = log[i].File
	}
	from := p.now.File
	if p.goesBack() {
		from = p.next
	}
	p.cautionOf("this key signs for the first time what another admin key has added", own.Lacks(from).Describe())
	return nil
}
