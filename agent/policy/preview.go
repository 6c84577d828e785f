package policy

import (
	"context"
	"slices"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// Losses is what a text takes away or brings back, as far as the agent could tell.
type Losses struct {
	Values    Paths // live values that become void
	Undeleted Paths // deleted values that return, because their delete becomes void
	Revived   Paths // void versions that count again, at empty paths
	Displaced Paths // present values or deletes that such versions replace

	Unread      *apiv1.Stranded // values that no remaining reader has
	Undelivered *apiv1.Stranded // values whose remaining readers are away or behind

	Reads     []acl.ReadLoss
	Returning []string // names of retired keys that could read again
}

// effect is what a text would change, as the agent has worked it out.
type effect struct {
	Losses
	rights       []acl.RightChange
	kept         map[acl.Keep]record.PublicKey // keep lines for versions of revoked keys, with those keys
	expelled     []acl.KeyLine                 // hosts of invitations that the text revokes
	voided       voidedVersions
	unregistered []*apiv1.PathChange // registrations that end
}

// current returns the versions whose loss would change a path.
func (e *effect) current() map[record.Version]bool {
	versions := map[record.Version]bool{}
	for _, v := range slices.Concat(e.Values.versions, e.Undeleted.versions) {
		versions[v] = true
	}
	return versions
}

// previewOptions ask for the parts of an effect that take time.
type previewOptions struct {
	rights, askReaders bool
	voided             bool
	changes            *[]*apiv1.PathChange // set to all paths that would change; may be nil
}

// preview asks the agent what the text would change. With an error it returns what is known so far.
func (p *change) preview(ctx context.Context, o previewOptions) (*effect, error) {
	limit := shortTimeout
	if o.askReaders || o.voided {
		limit = longTimeout
	}
	ctx, cancel := p.agent.WithTimeout(ctx, limit)
	defer cancel()
	request := &apiv1.PreviewRequest{Text: p.text, Voided: o.voided, NoLive: true}
	if p.now != nil {
		request.Rights, request.AskReaders = o.rights, o.askReaders
	}
	if p.handsOver() {
		request.Admins = acl.PeerIDs(p.admins.Keys())
	}
	if o.changes != nil {
		*o.changes = nil
	}
	e := &effect{kept: map[acl.Keep]record.PublicKey{}}
	add := func(r *apiv1.PreviewResponse) error {
		for _, one := range r.GetChanges() {
			if err := e.addChange(one); err != nil {
				return err
			}
		}
		if o.changes != nil {
			*o.changes = append(*o.changes, slices.DeleteFunc(slices.Clone(r.GetChanges()), standsForUnseen)...)
		}
		return e.add(r)
	}
	return e, p.agent.Preview(ctx, request, add)
}

func liveOf(l *apiv1.LivePaths) acl.Live {
	return acl.Live{Paths: int(l.GetPaths()), Unseen: int(l.GetUnseen())}
}

func (e *effect) addChange(c *apiv1.PathChange) error {
	switch {
	case c.GetUnregistered():
		e.unregistered = append(e.unregistered, c)
	case c.GetDisplaces():
		e.Displaced.add(c)
	case c.GetRevived():
		e.Revived.add(c)
	}
	switch {
	case c.GetLost() != "":
		return e.Values.addVersion(c, c.GetLost())
	case c.GetUndeleted() != "":
		return e.Undeleted.addVersion(c, c.GetUndeleted())
	}
	return nil
}

// add takes all of a message but its changes.
func (e *effect) add(r *apiv1.PreviewResponse) error {
	for _, c := range r.GetRights() {
		e.rights = append(e.rights, acl.RightChange{
			Subject: c.GetSubject(), Path: c.GetPath(), Gained: acl.Op(c.GetGained()), Lost: acl.Op(c.GetLost()), Kept: acl.Op(c.GetKept()),
		})
	}
	for _, l := range r.GetReadLosses() {
		e.Reads = append(e.Reads, acl.ReadLoss{Who: l.GetSubjects(), Prefix: l.GetLost().GetPrefix(), Live: liveOf(l.GetLost())})
	}
	for _, k := range r.GetKept() {
		version, whole, err := record.ParseVersion(k.GetVersion())
		if err != nil {
			return err
		}
		e.kept[acl.Keep{Version: version, Whole: whole}], err = record.ParsePublicKey(k.GetAuthor())
		if err != nil {
			return err
		}
	}
	for _, v := range r.GetVoided() {
		if err := e.voided.add(v); err != nil {
			return err
		}
	}
	for _, host := range r.GetExpelled() {
		key, err := record.ParsePublicKey(host)
		if err != nil {
			return err
		}
		e.expelled = append(e.expelled, acl.KeyLine{Key: key})
	}
	e.Returning = append(e.Returning, r.GetReturningReaders()...)
	e.Unread, e.Undelivered = r.GetUnread(), r.GetUndelivered() // the last message has them
	return nil
}
