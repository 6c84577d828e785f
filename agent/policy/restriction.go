package policy

import (
	"context"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
)

// A host that lacks a new right only has to wait for it. But while the other hosts lack a policy that takes a right away, the key still
// has that right there. So such a change is done only when it has left the host that made it.

const (
	spreadTime = 5 * time.Second // that a member must stay connected after a change, to count as having that policy
	fullLog    = 10              // texts that an agent keeps before it drops the oldest
)

// Restriction is what a change of the policy has taken away.
type Restriction struct {
	Any    bool                      // a key or a certificate has lost a right, or an invitation has ended
	Joined map[record.PublicKey]bool // the members that came with the change, such as the new key of a host

	// Earlier has the members that were there before the agent's store began, as from a backup. The agent cannot tell whether they have
	// ever run.
	Earlier map[record.PublicKey]bool
}

// RestrictionSince compares the policy in force with an earlier text. A command that finds nothing to change passes nil, because it may
// repeat a change that has reached nobody. Heard is when another member was last connected, or zero. It needs no right to read values.
func RestrictionSince(ctx context.Context, agent Agent, earlier *acl.Signed, heard time.Time) (r Restriction, err error) {
	now, err := askPolicy(ctx, agent)
	if err != nil {
		return r, err
	}
	log, err := agent.Log(ctx)
	if err != nil {
		return r, err
	}
	inherited := firstOfStore(log)
	log = slices.DeleteFunc(log, func(t LoggedText) bool { return !t.InForce && (t.Serial >= now.Serial || !now.Descends(t.Signed)) })
	slices.SortFunc(log, func(a, b LoggedText) int { return acl.Descending(a.Signed, b.Signed) })
	bases := []*acl.Signed{earlier}
	if earlier == nil {
		bases = leftElsewhere(log, heard)
	}
	for _, base := range bases {
		r, err = restriction(ctx, agent, base, now)
		if err != nil || r.Any {
			break
		}
	}
	r.Earlier = map[record.PublicKey]bool{}
	for _, id := range inherited.Identities {
		r.Earlier[id.Key] = true
	}
	return r, err
}

// firstOfStore returns the text with which the agent's store began. It is empty if the network began with it too, or if the log may no
// longer reach back so far.
func firstOfStore(log []LoggedText) *acl.File {
	if len(log) == 0 || len(log) >= fullLog || log[len(log)-1].Serial == 1 {
		return &acl.File{}
	}
	return log[len(log)-1].File
}

func restriction(ctx context.Context, agent Agent, earlier *acl.Signed, now *inforce.Policy) (r Restriction, err error) {
	back := examine(agent, now)
	back.text, back.next = acl.SetHeader(earlier.Text, back.network, back.serial), earlier.File
	all, err := back.withInvited(ctx)
	if err != nil {
		return r, err
	}
	before := acl.CompileFile(back.network, all)
	rights, err := acl.Diff(ctx, before, acl.CompileFile(back.network, now.All))
	r.Any = putsOut(earlier.File, now.File) || slices.ContainsFunc(rights, func(c acl.RightChange) bool { return c.Lost != 0 })
	r.Joined = map[record.PublicKey]bool{}
	for _, m := range now.Members() {
		r.Joined[m.Key] = !before.Member(m.Key)
	}
	return r, err
}

// leftElsewhere returns the texts with other rules by which all other members may still go: those that were replaced after the last member
// was heard. If the times do not tell, it is the last such text. The log has the text in force, and then its ancestors.
func leftElsewhere(log []LoggedText, heard time.Time) (texts []*acl.Signed) {
	for i := 1; i < len(log); i++ {
		replaced := log[i-1].Taken
		known := !heard.IsZero() && !replaced.IsZero()
		hasSpread := known && heard.Sub(replaced) > spreadTime
		neverLeft := known && replaced.After(heard)
		if hasSpread || (len(texts) > 0 && !neverLeft) {
			break
		}
		if len(acl.Changes(log[i].File, log[0].File)) > 0 {
			texts = append(texts, log[i].Signed)
		}
	}
	return texts
}

// putsOut reports whether a text ends a key or an open invitation. A comparison of rights misses the invited hosts that are gone by now,
// and those that might have come.
func putsOut(before, after *acl.File) bool {
	added := before.Lacks(after)
	ofHost := func(r acl.Retirement) bool {
		_, invites := after.Invitation(r.Key)
		return !invites
	}
	narrowed := func(was acl.Invitation) bool {
		is, stays := after.Invitation(was.Key)
		return !stays || is.Until.Before(was.Until) || is.Group != was.Group || is.Hosts < was.Hosts
	}
	return len(added.Revoked) > 0 || slices.ContainsFunc(added.Retired, ofHost) || slices.ContainsFunc(OpenInvitations(before), narrowed)
}
