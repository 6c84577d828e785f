package policies

import (
	"fmt"
	"slices"

	"syncagent/acl"
	"syncagent/internal/record"
)

// Change is what follows from a text that was offered. The zero value changes nothing.
type Change struct {
	Store      *acl.Signed // the text to write, or nil
	New        bool        // it is another text, and not a known one with more signatures
	Delete     []ID        // texts that it displaces
	HandedOver bool        // the admin keys have changed
	Refused    error       // for whoever offered it. A text below the floor is refused, and yet stored
}

// Add returns the set with one more text. It reads the stored texts only after a handover: a key may return, and its texts with it, as
// they would at the next start. The rows of replaced keys stay, so that an admin can look at them.
func (s Set) Add(p *acl.Signed, stored Stored) (Set, Change, error) {
	admins, refused := s.admins.Accept(p)
	if refused != nil {
		return s, Change{Refused: refused}, nil //nolint:nilerr // a refusal is an outcome
	}
	handedOver := len(admins.Followed()) > len(s.admins.Followed())
	if handedOver {
		next, _, err := s.trusting(admins, stored)
		if err != nil {
			return s, Change{}, err
		}
		s = next
	}
	var change Change
	if known := slices.IndexFunc(s.texts, func(o *acl.Signed) bool { return o.Hash == p.Hash }); known >= 0 {
		s, change = s.withSignatures(known, p.Signatures)
	} else {
		s, change = s.withText(p)
	}
	change.HandedOver = handedOver
	return s, change, nil
}

// withText adds a text that the set lacks, and drops those that need not be kept beside it.
func (s Set) withText(p *acl.Signed) (Set, Change) {
	all := append(slices.Clone(s.texts), p)
	slices.SortFunc(all, acl.Descending)
	change, keeper := Change{Store: p, New: true}, s.keeper()
	var kept []*acl.Signed
	for _, text := range all {
		if keeper.Keeps(text) {
			kept = append(kept, text)
		} else {
			change.Delete = append(change.Delete, ID{text.Serial, text.Hash})
		}
	}
	if !slices.Contains(kept, p) { // an old text, from a peer that does not know ours yet
		return s, Change{}
	}
	s.texts = kept
	if s.InForce() == nil {
		change.Refused = fmt.Errorf("serial %d is not above %d, which was in force when this host joined; put a higher `serial` line into the text",
			p.Serial, s.floor.Serial)
	}
	return s, change
}

// withSignatures adds the signatures of other admins to a text of the set. If the first admin is unpinned, the text remains valid by
// the second.
func (s Set) withSignatures(i int, offered []acl.Signature) (Set, Change) {
	merged := *s.texts[i]
	merged.Signatures = slices.Clone(merged.Signatures)
	for _, sig := range offered {
		if slices.ContainsFunc(merged.Signatures, func(o acl.Signature) bool { return o.Admin == sig.Admin }) {
			continue
		}
		one := merged
		one.Signatures = []acl.Signature{sig}
		if _, good := one.SignedBy(s.network, s.admins.Keys()); good {
			merged.Signatures = append(merged.Signatures, sig)
		}
	}
	if len(merged.Signatures) == len(s.texts[i].Signatures) {
		return s, Change{}
	}
	slices.SortFunc(merged.Signatures, func(a, b acl.Signature) int { return record.CompareKeys(a.Admin, b.Admin) })
	s.texts = slices.Clone(s.texts)
	s.texts[i] = &merged
	return s, Change{Store: &merged}
}
