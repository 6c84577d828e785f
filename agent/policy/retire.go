package policy

import (
	"context"
	"slices"
	"time"

	"syncagent/acl"
)

// Retire is the edit that ends the rights of a key, and keeps what it wrote.
type Retire struct {
	Who       string // a name or a key
	At        time.Time
	Backdated bool // the admin has chosen the time, so later writes are meant to become void
	OnLoss    OnLoss
}

func (r Retire) text(ctx context.Context, p *change) ([]byte, error) {
	if p.now == nil {
		return nil, Missing()
	}
	text, key, err := textToEdit(p.now, r.Who)
	if err != nil {
		return nil, err
	}
	p.noteIfAdmin(key)
	if !p.now.Live(key) {
		p.alreadyOut = key
	}
	retired := slices.ContainsFunc(p.now.File.Retired, func(line acl.Retired) bool { return line.Key == key })
	i, invites := p.now.File.Invitation(key)
	if retired && !invites && !r.Backdated { // the command is repeated, perhaps to end registrations
		return nil, nil
	}
	until := r.At.Add(time.Second) // the text has whole seconds
	if invites {
		until = until.Add(acl.InvitationGrace)
		if !i.Until.After(until) && !p.now.File.Reminds(i) {
			return nil, nil // as after the revocation of one of its hosts
		}
	}
	if p.now.Member(key) && p.offlineKeys(ctx)(key) {
		p.noteUnsent(r.Who)
	}
	text, err = acl.Retire(text, key, until)
	if err != nil {
		return nil, usagef("%v", err)
	}
	return text, nil
}

func (r Retire) guard(ctx context.Context, p *change) error {
	o := r.OnLoss.options()
	o.backdated = r.Backdated
	return p.guardLoss(ctx, o)
}

// noteUnsent names the loss that no agent can count.
func (p *change) noteUnsent(host string) {
	p.note("%s is not connected to this agent: writes that it has not sent to any host are lost with it", host)
}
