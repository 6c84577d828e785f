package crdtstore

import (
	"context"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// StrandedValue is a live value that may be on no member under another policy. A host that may no longer read a value keeps it for
// a week at most, unless it wrote it, and a host that has left hands nothing over.
type StrandedValue struct {
	Path string // empty: this agent may not read it, or holds nothing of it
	// Holders are the members that would keep it: its author, and those that may read it under both policies. It is safe if one of them
	// has it. If there are none, or nobody could read it any more, this is empty and the value is lost.
	// Values with the same rules and author share this slice.
	Holders []record.PublicKey
	// Going are the members that may have it now and would not keep it. They share their slice in the same way.
	Going []record.PublicKey
	Want  record.Want // the version, to ask members about
}

// Stranded calls fn for every live value whose last reader would go if next were in force, and for those that this agent does not keep
// and that may be only on hosts that would leave or lose the right to read them. It reads all slots.
// It ends with ctx, or with an error of fn.
func (n *Snapshot) Stranded(ctx context.Context, next *acl.Policy, fn func(StrandedValue) error) error {
	return n.stranded(ctx, next, false, fn)
}

// StrandedOrWithdrawn is Stranded for a policy that removes a host which keeps withdrawn values. No other host knows which these are,
// so it also calls fn for every live value that has a reader and that this agent does not keep.
func (n *Snapshot) StrandedOrWithdrawn(ctx context.Context, next *acl.Policy, fn func(StrandedValue) error) error {
	return n.stranded(ctx, next, true, fn)
}

func (n *Snapshot) stranded(ctx context.Context, next *acl.Policy, withdrawnGo bool, fn func(StrandedValue) error) error {
	var failed error
	rules := n.viewRules(&failed)
	readers := readersByRule{now: n.policy, next: next, before: n.policy.Members(), after: next.Members(), known: map[record.Tag]*readerChange{}}
	return n.eachPath(ctx, func(slots []*view.Slot) error {
		s := winnerOf(slots, rules)
		if s == nil || record.IsSighting(s.Tags) || !next.Allowed(s.Author, s.Tags, s.Version) {
			return failed
		}
		r := readers.at(s.Tags)
		heldHere := s.Intact() && next.Member(n.s.self) && (s.Own || next.MayRead(n.s.self, s.Tags))
		authorStays := next.Member(s.Author)
		authorGoes := n.policy.Member(s.Author) && !authorStays
		readerGoes := len(r.lose.hosts) > 0
		unread := readerGoes && len(r.stay.hosts) == 0 && !r.come
		holderGoes := readerGoes || authorGoes || withdrawnGo && r.read
		if stranded := unread || holderGoes && !heldHere; !stranded || !n.mayBeValue(s) {
			return failed
		}
		value := StrandedValue{Path: n.nameOf(slots, rules), Holders: r.stay.hosts, Going: r.lose.hosts, Want: wantOf(s)}
		if authorStays && !unread {
			value.Holders = r.stay.and(s.Author)
		}
		if authorGoes {
			value.Going = r.lose.and(s.Author)
		}
		return fn(value)
	})
}

// readerChange says how the members that may read a path differ between two policies.
type readerChange struct {
	stay, lose hostList
	read       bool // there is one now
	come       bool // there would be a new one
}

// readersByRule works out the readers once for all paths that have the same rules.
type readersByRule struct {
	now, next     *acl.Policy
	before, after []record.PublicKey           // members
	known         map[record.Tag]*readerChange // by the prefix of the closest rule; zero for /
}

func (c *readersByRule) at(tags []record.Tag) *readerChange {
	var rule record.Tag
	if prefix := closestRule(c.now, c.next, tags); prefix != "/" {
		rule = tags[strings.Count(prefix, "/")-1]
	}
	if r := c.known[rule]; r != nil {
		return r
	}
	r := &readerChange{}
	for _, k := range c.before {
		if !c.now.MayRead(k, tags) {
			continue
		}
		r.read = true
		switch {
		case !c.next.Member(k) || !c.next.MayRead(k, tags):
			r.lose.hosts = append(r.lose.hosts, k)
		case !c.next.Stopped(k): // most invited hosts that stop never return
			r.stay.hosts = append(r.stay.hosts, k)
		}
	}
	r.come = len(r.stay.hosts) == 0 && slices.ContainsFunc(c.after, func(k record.PublicKey) bool { return c.next.MayRead(k, tags) && !c.next.Stopped(k) })
	c.known[rule] = r
	return r
}

// closestRule returns the longest prefix of a path that either policy has a rule for.
func closestRule(a, b *acl.Policy, tags []record.Tag) string {
	prefix := a.ClosestRule(tags)
	if deeper := b.ClosestRule(tags); len(deeper) > len(prefix) {
		return deeper
	}
	return prefix
}
