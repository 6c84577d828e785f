package policy

import (
	"context"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// A removal cannot end the registrations that its agent may not read. The admin then repeats the command on a host that may. The policy
// does not change any more, so these functions look for what the removed hosts have left: those that the command names, and those of the
// last change of the policy.

// Remaining is for a command that has found the policy as it wants it. It returns the registrations that the last change has left.
func (b *Base) Remaining(ctx context.Context) Report {
	p := &change{Base: *b, Report: &Report{}}
	p.noteRemaining(ctx)
	return *p.Report
}

// noteRemaining adds those registrations to the leftovers. It sets Unseen only for a host that the command names: on a host that reads
// less, every later deploy would fail.
func (p *change) noteRemaining(ctx context.Context) {
	if p.now == nil {
		return
	}
	known := len(p.Leftovers)
	var named []record.PublicKey
	if !p.alreadyOut.IsZero() {
		hosts, _ := p.revokedWith(ctx, p.alreadyOut) // removedLast warns of a log that cannot be read
		named = append(hosts, p.alreadyOut)
	}
	last := p.removedLast(ctx)
	for _, key := range named {
		unseen, err := p.noteRemainingOf(ctx, key, last)
		p.Unseen = p.Unseen || unseen || (err != nil && p.keepsValuesOf(key))
	}
	for _, key := range last.keys {
		if slices.Contains(named, key) {
			continue
		}
		if _, err := p.noteRemainingOf(ctx, key, last); err != nil {
			p.warnOfRemaining(err)
			break
		}
	}
	if found := len(p.Leftovers) - known; found > 0 {
		p.note("this ends %s that an earlier removal has left", api.Counted(found, "registration"))
	}
}

func (p *change) warnOfRemaining(err error) {
	if api.CodeOf(err) != api.CodeDenied { // such a caller cannot end them either
		p.warn("cannot tell whether removed hosts still have registrations: %s", api.ErrorOf(err).Message)
	}
}

// keepsValuesOf reports whether versions of a key that is out may count once the change is in force.
func (p *change) keepsValuesOf(key record.PublicKey) bool {
	file := p.now.File
	if p.next != nil {
		file = p.next
	}
	return !Revokes(p.now.All, key) || (len(file.Keeps) > 0 && !slices.Contains(p.distrusted, key)) || len(p.reviewed) > 0
}

// noteRemainingOf takes the registrations of a key at paths that it may not write, and those that the last removal has ended. Unseen says
// that the agent may not read all of its versions that count.
func (p *change) noteRemainingOf(ctx context.Context, key record.PublicKey, last removal) (unseen bool, err error) {
	written, err := p.agent.Written(ctx, &apiv1.WrittenRequest{Author: key.String()})
	if err != nil {
		return false, err
	}
	rights := acl.CompileFile(p.network, p.now.All)
	var hidden []*apiv1.WrittenEntry
	for _, w := range written {
		e := w.GetEntry()
		switch {
		case e.GetPath() == "":
			hidden = append(hidden, w)
		case w.GetShown() && e.GetRegistration() && (!rights.MayWritePath(key, e.GetPath()) || last.hasEnded(key, e)):
			p.Leftovers.add(e.GetPath(), key.String())
		}
	}
	if len(hidden) == 0 || !p.keepsValuesOf(key) || (Revokes(p.now.All, key) && CountKept(p.now, key, hidden)+len(p.reviewed) == 0) {
		return false, nil
	}
	status, err := p.agent.Status(ctx)
	if err != nil {
		return false, err
	}
	self, err := record.ParsePublicKey(status.GetPeerId())
	return !rights.MayReadPath(self, "/"), err // a full reader lacks only the paths of void versions, and of the agents' own
}

// removal is what a change of the policy has taken from hosts.
type removal struct {
	keys []record.PublicKey // that have lost their place
	lost Leftovers          // the registrations that they have lost with a group, but may still have the right to write
	at   time.Time          // zero: unknown
}

// hasEnded reports whether a key has lost a registration with a group. One that it has written since then comes from another entry, such as
// one in its configuration, and every deploy would delete it again.
func (r removal) hasEnded(key record.PublicKey, e *apiv1.Entry) bool {
	written, err := record.ParseHLC(e.GetHlc())
	isNewer := err == nil && !r.at.IsZero() && written.Time().After(r.at)
	return !isNewer && slices.Contains(r.lost[e.GetPath()], key.String())
}

// removedLast returns the removal by the last change of the policy.
func (p *change) removedLast(ctx context.Context) (r removal) {
	log, err := p.agent.Log(ctx)
	if err != nil {
		p.warnOfRemaining(err)
		return r
	}
	i := slices.IndexFunc(log, func(t LoggedText) bool { return !t.Untrusted && t.Serial < p.now.Serial && p.now.Descends(t.Signed) })
	if i < 0 {
		return r
	}
	r.keys = removedBy(p.network, log[i].File, p.now.File)
	if !slices.ContainsFunc(r.keys, p.now.Live) {
		return r
	}
	for _, t := range log {
		if t.InForce {
			r.at = t.Taken
		}
	}
	before, err := p.askDraft(ctx, acl.SetHeader(log[i].Text, p.network, p.serial))
	if err != nil {
		p.warnOfRemaining(err)
		return r
	}
	last := examine(p.agent, before)
	last.text, last.next = p.unchanged().text, p.now.File
	last.noteLostRegistrations(ctx, last.endedServices(ctx).lost)
	r.lost = last.Leftovers
	return r
}

// removedBy returns the keys that a text puts out, renames, or takes out of a group, compared with the text before it.
func removedBy(network record.NetworkID, before, next *acl.File) (keys []record.PublicKey) {
	was, is := acl.CompileFile(network, before), acl.CompileFile(network, next)
	for _, id := range before.Identities {
		if was.Member(id.Key) && was.LosesPlace(id.Key, is) {
			keys = append(keys, id.Key)
		}
	}
	added := before.Lacks(next) // invited hosts need no identity line
	for _, r := range added.Retired {
		added.Revoked = append(added.Revoked, r.Identity)
	}
	for _, id := range added.Revoked {
		if !was.Live(id.Key) && !slices.Contains(keys, id.Key) {
			keys = append(keys, id.Key)
		}
	}
	return keys
}
