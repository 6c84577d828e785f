package policyedit

import (
	"cmp"
	"context"
	"slices"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// effect is what a text would change, as the agent has worked it out.
type effect struct {
	lost, undeleted     pathCount
	revived, displacing pathCount // void versions that would count: at empty paths, and in place of a value or delete
	rights              []acl.RightChange
	reads               []acl.ReadLoss
	returning           []string // names of retired keys that could read again
	unread, undelivered *apiv1.Stranded
	kept                map[acl.Keep]record.PublicKey // keep lines for versions of revoked keys, with those keys
	expelled            []acl.KeyLine                 // hosts of invitations that the text revokes
	voided              voidedVersions
	unregistered        []*apiv1.PathChange // registrations that end
}

// current returns the versions whose loss would change a path.
func (e *effect) current() map[record.Version]bool {
	versions := map[record.Version]bool{}
	for _, v := range slices.Concat(e.lost.versions, e.undeleted.versions) {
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

// askingTimeout bounds a preview that asks other hosts or lists versions, without --timeout. That may be a million values, over a slow line.
const askingTimeout = 10 * time.Minute

// preview asks the agent what the text would change. With an error it returns what is known so far.
func preview(ctx context.Context, env *cli.Env, p *change, o previewOptions) (*effect, error) {
	limit := cli.ShortTimeout // a revocation must not wait for it
	if o.askReaders || o.voided {
		limit = askingTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(env.Timeout, limit))
	defer cancel()
	request := &apiv1.PreviewRequest{Text: p.text, Voided: o.voided, NoLive: true}
	if p.now != nil {
		request.Rights, request.AskReaders = o.rights, o.askReaders
	}
	if p.handsOver {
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
			*o.changes = append(*o.changes, r.GetChanges()...)
		}
		return e.add(r)
	}
	err := cli.Receive(ctx, env, env.Agent().Policy.Preview, request, add)
	return e, err
}

func liveOf(l *apiv1.LivePaths) acl.Live {
	return acl.Live{Paths: int(l.GetPaths()), Unseen: int(l.GetUnseen())}
}

func (e *effect) addChange(c *apiv1.PathChange) error {
	switch {
	case c.GetUnregistered():
		e.unregistered = append(e.unregistered, c)
	case c.GetDisplaces():
		e.displacing.add(c)
	case c.GetRevived():
		e.revived.add(c)
	}
	switch {
	case c.GetLost() != "":
		return e.lost.addVersion(c, c.GetLost())
	case c.GetUndeleted() != "":
		return e.undeleted.addVersion(c, c.GetUndeleted())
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
		e.reads = append(e.reads, acl.ReadLoss{Who: l.GetSubjects(), Prefix: l.GetLost().GetPrefix(), Live: liveOf(l.GetLost())})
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
	e.returning = append(e.returning, r.GetReturningReaders()...)
	e.unread, e.undelivered = r.GetUnread(), r.GetUndelivered() // the last message has them
	return nil
}
