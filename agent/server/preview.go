package server

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"connectrpc.com/connect"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// maxExpelled bounds the hosts that one revocation of an invitation names: their revoke lines stay in every later text.
const maxExpelled = 1000

// preview compares the policy in force with another one, on one snapshot.
type preview struct {
	*service
	snap      kv.Snapshot
	now, next *acl.Policy
	out       batched[apiv1.PreviewResponse]
}

// Preview reports what another text would change. It is judged as it would be in force: with invited hosts, and with what counts of
// the other texts.
func (s *service) Preview(ctx context.Context, r *connect.Request[apiv1.PreviewRequest], stream *connect.ServerStream[apiv1.PreviewResponse]) error {
	text := acl.Unsigned(r.Msg.GetText())
	file, err := acl.Parse(text)
	if err != nil {
		return badPolicy(err)
	}
	if err := s.checkKnowsValues(ctx); err != nil {
		return err
	}
	texts, err := s.textsAfterHandover(r.Msg.GetAdmins())
	if err != nil {
		return err
	}
	v := preview{service: s, now: s.Store.Policy(), out: batched[apiv1.PreviewResponse]{stream: stream, message: &apiv1.PreviewResponse{}}}
	v.next, err = s.Store.Judge(&acl.Signed{Text: text, File: file, Serial: file.Serial, Network: s.Network}, texts)
	if err != nil {
		return err
	}
	v.snap, err = s.Store.Snapshot()
	if err != nil {
		return err
	}
	defer v.snap.Close()
	if v.now == nil {
		v.now, err = s.lastPolicy()
		if err != nil {
			return err
		}
		v.snap.Assume(v.now)
	}
	takesReads, err := acl.TakesReads(ctx, v.now, v.next)
	if err != nil {
		return err
	}
	live, err := v.snap.Preview(ctx, v.next, takesReads || !r.Msg.GetNoLive(), v.sendChange)
	if err != nil {
		return err
	}
	if r.Msg.GetRights() {
		if err := v.sendRights(ctx); err != nil {
			return err
		}
	}
	if r.Msg.GetVoided() {
		if err := v.sendVoided(ctx); err != nil {
			return err
		}
	}
	if err := v.sendKept(ctx); err != nil {
		return err
	}
	v.out.message.Expelled, v.out.message.ReturningReaders = v.expelled(), inforce.ReturningReaders(v.now, v.next)
	losses, err := acl.ReadLosses(ctx, v.now, v.next, live)
	if err != nil {
		return err
	}
	for _, l := range losses {
		v.out.message.ReadLosses = append(v.out.message.ReadLosses, &apiv1.ReadLoss{Subjects: l.Who, Lost: livePaths(l.Prefix, l.Live)})
		if err := v.out.added(len(l.Prefix) + len(l.Who)*acl.MaxAlias); err != nil {
			return err
		}
	}
	if len(losses) > 0 || slices.ContainsFunc(v.now.Members(), func(k record.PublicKey) bool { return !v.next.Member(k) }) {
		v.out.message.Unread, v.out.message.Undelivered, err = s.Stranded(ctx, v.snap, v.next, r.Msg.GetAskReaders())
		if err != nil {
			return err
		}
	}
	if r.Msg.GetNoLive() {
		return v.out.flush()
	}
	v.out.message.Live = []*apiv1.LivePaths{livePaths("/", live["/"])} // always, so that a caller sees that this was counted
	delete(live, "/")
	for _, prefix := range slices.Sorted(maps.Keys(live)) {
		v.out.message.Live = append(v.out.message.Live, livePaths(prefix, live[prefix]))
	}
	return v.out.flush()
}

// lastPolicy returns the policy that counted until other admin keys were pinned, or nil if there never was one. The first text of the
// new keys loses what it does not allow of that one's values.
func (s *service) lastPolicy() (*acl.Policy, error) {
	texts := s.storedTexts()
	var latest *acl.Signed // not the highest: a thief who was replaced earlier may have used up the serials
	var taken time.Time
	for _, text := range texts {
		if t := s.Store.PolicyTaken(text.Hash); latest == nil || t.After(taken) {
			latest, taken = text, t
		}
	}
	if latest == nil {
		return nil, nil
	}
	texts = latest.Contemporaries(texts)
	return s.Store.Judge(cmp.Or(acl.Effective(texts), latest), texts)
}

// textsAfterHandover returns the texts that would count under these admins. Without any, they are those that count now.
func (s *service) textsAfterHandover(ids []string) ([]*acl.Signed, error) {
	if len(ids) == 0 {
		return s.Store.PolicyTexts(), nil
	}
	keys, err := acl.ParsePeerIDs(ids)
	if err != nil {
		return nil, kv.BadRequest("admins: %v", err)
	}
	admins := acl.Pin(s.Network, keys)
	return slices.DeleteFunc(slices.Clone(s.Store.PolicyTexts()), func(text *acl.Signed) bool { return !admins.Signed(text) }), nil
}

func livePaths(prefix string, live acl.Live) *apiv1.LivePaths {
	return &apiv1.LivePaths{Prefix: prefix, Paths: int64(live.Paths), Unseen: int64(live.Unseen)}
}

func (v *preview) sendChange(c crdtstore.PathChange) error {
	l := kv.Labels{Policy: v.now}
	change := &apiv1.PathChange{Path: c.Path, Revived: c.Revived, Displaces: c.Displaces, Unregistered: c.Unregistered}
	if c.Lost != nil {
		change.Lost = c.Lost.String()
	}
	if c.Undeleted != nil {
		change.Undeleted = c.Undeleted.String()
	}
	if c.Now != nil {
		change.Now = l.Entry(c.Now)
	}
	if c.Then != nil {
		change.Then = l.Entry(c.Then)
	}
	v.out.message.Changes = append(v.out.message.Changes, change)
	return v.out.added(len(c.Path))
}

func (v *preview) sendRights(ctx context.Context) error {
	changes, err := acl.Diff(ctx, v.now, v.next)
	if err != nil {
		return err
	}
	for _, r := range changes {
		change := &apiv1.RightChange{Subject: r.Subject, Path: r.Path, Gained: uint32(r.Gained), Lost: uint32(r.Lost), Kept: uint32(r.Kept)}
		v.out.message.Rights = append(v.out.message.Rights, change)
		if err := v.out.added(len(r.Path)); err != nil {
			return err
		}
	}
	return nil
}

func (v *preview) sendVoided(ctx context.Context) error {
	return v.snap.VoidedVersions(ctx, v.next, func(one crdtstore.VoidedVersion) error {
		voided := &apiv1.VoidedVersion{Version: one.Version.String(), Superseded: one.Superseded, WriteCounts: one.WriteCounts, Renewed: one.Renewed}
		if !one.HiddenBy.IsZero() {
			voided.HiddenBy = one.HiddenBy.String()
		}
		v.out.message.Voided = append(v.out.message.Voided, voided)
		return v.out.added(0)
	})
}

func (v *preview) sendKept(ctx context.Context) error {
	if !v.next.File().Revokes() {
		return nil
	}
	kept, err := v.snap.KeptOfRevoked(ctx, v.next)
	if err != nil {
		return err
	}
	for line, author := range kept {
		v.out.message.Kept = append(v.out.message.Kept, &apiv1.KeptVersion{Version: line.String(), Author: author.String()})
		if err := v.out.added(0); err != nil {
			return err
		}
	}
	return nil
}

// expelled returns the hosts that came only by invitations that the next policy revokes.
func (v *preview) expelled() (hosts []string) {
	guests := slices.DeleteFunc(slices.Clone(v.now.Guests()), func(g acl.Guest) bool {
		return v.next.Known(g.Key) || slices.ContainsFunc(g.By, func(i acl.Invitation) bool { return !v.next.Revoked(i.Key) })
	})
	slices.SortStableFunc(guests, func(a, b acl.Guest) int { return b.Seen.Compare(a.Seen) })
	for _, g := range guests[:min(len(guests), maxExpelled)] {
		hosts = append(hosts, g.Key.String())
	}
	return hosts
}
