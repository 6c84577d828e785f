package mend

import (
	"bytes"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/policies"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/text/lazyregexp"
)

// signatureLines matches the end of a signed policy.
var signatureLines = lazyregexp.New(`(?m)^(signature \S+ \S+\n)+`)

// takePolicies takes the policies from their second copies and from the rubble, and counts those that are lost: a row a names each.
func (m *mender) takePolicies(v disk.View) error {
	here := make(map[[32]byte]bool)
	err := eachRow(v, 'p', func(key, value []byte) error {
		p, err := acl.ParseSigned(value)
		if err != nil {
			return m.delete(key)
		}
		here[p.Hash] = true
		return nil
	})
	if err != nil {
		return err
	}
	take := func(p *acl.Signed) {
		if !here[p.Hash] {
			here[p.Hash] = true
			m.rows.Set(schema.PolicyKey(p.Serial, p.Hash), p.Encode())
		}
	}
	err = eachRow(v, 'y', func(key, value []byte) error {
		p, err := acl.ParseSigned(value)
		if err != nil {
			return m.delete(key)
		}
		take(p)
		return nil
	})
	if err != nil {
		return err
	}
	for _, piece := range m.Damage.Rubble {
		for _, p := range m.policiesIn(piece) {
			take(p)
		}
	}
	return eachRow(v, 'a', func(key, _ []byte) error {
		if len(key) == len(schema.TakenKey([32]byte{})) && here[[32]byte(key[1:])] {
			return nil
		}
		m.report.Policies++
		return m.delete(key)
	})
}

// policy returns the policy of the texts that are left, without the hosts that came by invitations.
func (m *mender) policy(v disk.View) (*acl.Policy, error) {
	set, _, err := policies.Load(m.Network, m.Pins, nil, schema.StoredPolicies(v))
	return acl.Compile(m.Network, set.InForce(), set.Texts()), err
}

// policiesIn returns the policies in a piece of rubble that an admin signed. A text may begin with a comment, so only the
// signature tells where it does: at most a few bytes of its row stand between it and the last byte that no text has.
func (m *mender) policiesIn(piece []byte) (found []*acl.Signed) {
	const slack = 64
	for _, end := range signatureLines().FindAllIndex(piece, -1) {
		from := 1 + bytes.LastIndexFunc(piece[:end[0]], func(r rune) bool { return r < ' ' && r != '\n' && r != '\r' && r != '\t' })
		for at := from; at < min(from+slack, end[0]); at++ {
			p, err := acl.ParseSigned(piece[at:end[1]])
			if err != nil {
				continue
			}
			if _, err := m.Pins.Accept(p); err == nil {
				found = append(found, p)
				break
			}
		}
	}
	return found
}
