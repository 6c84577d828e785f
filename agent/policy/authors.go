package policy

import (
	"cmp"

	"syncagent/acl"
	"syncagent/internal/record"
)

// mostWithNames is the size of a text, in bytes, up to which names are added to it. A revocation must not fail for their room.
const mostWithNames = acl.MaxText / 10 * 9

// keepNames gives the keys that are out the names that they had, for the history. A file from git lacks these comments, and so do the
// lines for the hosts of a revoked invitation.
func (p *change) keepNames() error {
	if p.now == nil || len(p.next.Revoked)+len(p.next.Former) == 0 {
		return nil
	}
	earlier := []*acl.File{p.now.All}
	for _, other := range p.others {
		earlier = append(earlier, other.File)
	}
	text := acl.KeepNames(p.text, p.next, earlier...)
	if len(text) > mostWithNames {
		return nil
	}
	return p.replace(text)
}

// SignerName returns the name of an admin key that has signed a text of the log, or "" if it has none. An identity line names such a
// key. The text's own line comes first, because the key may have been replaced since.
func SignerName(log []LoggedText, text *acl.Signed, signer record.PublicKey) string {
	name := text.File.AuthorName(signer)
	for _, t := range log {
		if t.InForce {
			name = cmp.Or(name, t.File.AuthorName(signer))
		}
	}
	return name
}

// noteAdminsPutOut looks for admin keys among those that the text revokes or retires.
func (p *change) noteAdminsPutOut() {
	if p.now == nil {
		return
	}
	added := p.now.File.Lacks(p.next)
	for _, line := range added.Revoked {
		p.noteIfAdmin(line.Key)
	}
	for _, line := range added.Retired {
		p.noteIfAdmin(line.Key)
	}
}

func (p *change) noteIfAdmin(key record.PublicKey) {
	if p.admins.Has(key) {
		p.StaysAdmin = cmp.Or(p.now.All.AuthorName(key), key.String())
	}
}
