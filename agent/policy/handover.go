package policy

import (
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/inforce"
)

// Handover is the edit for the first text of new admin keys, which the Signer names.
type Handover struct {
	Good   *acl.Signed // the text to go back to after a theft, whose open invitations the thief may have; nil: the text stays
	OnLoss OnLoss
}

func (h Handover) text(ctx context.Context, p *change) ([]byte, error) {
	if p.now == nil {
		return nil, Missing()
	}
	p.handover = newAdmins
	if err := refuseHostKeys(p.now, p.admins); err != nil {
		return nil, err
	}
	if h.Good == nil {
		return p.now.Text, nil
	}
	log, err := p.agent.Log(ctx)
	if err != nil {
		return nil, err
	}
	text, err := p.startAfresh(ctx, h.Good, log)
	if err != nil {
		return nil, err
	}
	p.Closed = OpenInvitations(h.Good.File)
	return p.closeInvitations(ctx, text, p.Closed)
}

func (h Handover) guard(ctx context.Context, p *change) error {
	return p.guardLoss(ctx, h.OnLoss.options())
}

// refuseHostKeys fails if a new admin key is the identity of a host. Whoever takes over that host would control the network.
func refuseHostKeys(now *inforce.Policy, admins acl.Admins) error {
	followed := admins.Followed()
	for _, key := range admins.Keys() {
		if now.Member(key) && !slices.Contains(followed[len(followed)-1].From, key) {
			return usagef("%s is the key of the host %s", key, now.All.AliasOf(key)).WithHint("make a key for the admin alone: syncagent id new --out FILE")
		}
	}
	return nil
}

// startAfresh goes back to an earlier text, and lists what that undoes. The new text has no parent, so a thief cannot hold it off by
// signing policies all the time, nor by using up the serials. The lasting lines that a remaining key has signed since then survive.
func (p *change) startAfresh(ctx context.Context, good *acl.Signed, log []LoggedText) ([]byte, error) {
	if good.Hash != p.now.Hash && p.admins.Signed(p.now.Signed) {
		return nil, usagef("--from cannot drop %s: a key that stays has signed it", NameOf(p.now.Signed)).
			WithHint("leave the stolen key out of the new ones; or undo the change with `syncagent acl revert`")
	}
	p.handover, p.origin = newAdminsAfresh, good.File
	texts := append([]*acl.Signed{p.now.Signed}, p.others...)
	p.untrusted = slices.Concat(p.untrusted, slices.DeleteFunc(texts, p.admins.Signed))
	p.others = slices.DeleteFunc(slices.Clone(p.others), func(text *acl.Signed) bool { return !p.admins.Signed(text) })
	p.others = append(p.others, good) // for the history
	for _, t := range log {
		if t.Serial > good.Serial && p.now.Descends(t.Signed) && p.admins.Signed(t.Signed) {
			p.others, p.forks = append(p.others, t.Signed), append(p.forks, t.Signed)
		}
	}
	if p.serial > acl.MaxSerial/2 {
		p.serial = acl.MaxSerial / 4
	}
	now := p.now.File
	p.cautionOf("this changes the policy in force", acl.Changes(now, good.File))
	return p.keepFormer(ctx, acl.SetHeader(good.Text, p.network, p.serial), acl.File{Identities: now.Identities, Former: now.Former, Retired: now.Retired})
}
