package crdtstore

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// PathChange is what another policy would change at one path.
type PathChange struct {
	Path      string // empty: this agent may not read it, or holds nothing of it
	Now, Then *Item  // what it shows, without values; nil: nothing
	// Lost is the version that wins the path now, if it would no longer be allowed and is a value as far as this agent
	// knows. Otherwise it is nil. Without the entry, an agent cannot distinguish a value from a delete.
	Lost *record.Version
	// Undeleted is the delete or the expired value that wins the path now, if it would no longer be allowed and an older version
	// would take its place. Otherwise it is nil.
	Undeleted *record.Version
	// Revived is set if a version that is void now would win the path. A registration counts only if it replaces an ordinary value.
	Revived bool
	// Displaces is set if that version would take the place of a value or a delete.
	Displaces bool
	// Unregistered is set, in place of all of these, if a registration wins the path now and ends. It does not end by the policy alone
	// if Then is set. One change that has no other field stands for the versions that may be such registrations, and that would stay
	// because this agent may not read them.
	Unregistered bool
}

// Assume makes the snapshot judge by p. It is for previews while no policy counts: the rows are still those of the last one.
func (n *Snapshot) Assume(p *acl.Policy) { n.policy, n.judge = p, true }

// Preview calls fn for every path that would show something else here, or lose its value, if next were in force. It reads all
// slots, which takes seconds for a million. It ends with ctx, or with an error of fn.
//
// With count, it returns the number of live paths for acl.ReadLosses, including paths that this agent may not read. For that it has to
// read every value, too.
func (n *Snapshot) Preview(ctx context.Context, next *acl.Policy, count bool, fn func(PathChange) error) (map[string]acl.Live, error) {
	var failed error
	live := map[string]acl.Live{}
	now, then := n.viewRules(&failed), n.viewRules(&failed)
	then.Allowed = func(s *view.Slot) bool { return next.Allowed(s.Author, s.Tags, s.Version) }
	var withdrawn []*view.Slot // of the present path: anybody can draft a policy, so they stay hidden
	then.Reads = func(s *view.Slot) bool { return next.MayRead(n.s.self, s.Tags) && !slices.Contains(withdrawn, s) }
	mayHide := false
	err := n.eachPath(ctx, func(slots []*view.Slot) error {
		winner := winnerOf(slots, now)
		if !mayHide && n.mayHideRegistration(winner, next) {
			mayHide = n.mayHideRegistration(winnerOf(slots, then), next)
		}
		if count && winner != nil {
			n.countLive(live, winner, next)
		}
		ends := winner != nil && slices.Contains(n.endedRegistrations(slots, next), winner.Author)
		if !ends && !slices.ContainsFunc(slots, func(s *view.Slot) bool { return !view.JudgeAlike(n.policy, next, n.s.self, s) }) {
			return nil
		}
		present := view.Resolve(slots, now)
		withdrawn = present.Withdrawn
		path := n.nameOf(slots, now, then) // this agent holds what it wrote, even if it may not read it
		change := PathChange{Path: path}
		before, after := present.Shown, view.Resolve(slots, then).Shown
		var err error
		change.Now, err = n.liveItem(path, before)
		if err != nil {
			return err
		}
		change.Then, err = n.liveItem(path, after)
		if err != nil {
			return err
		}
		if failed != nil {
			return failed
		}
		if ends {
			change.Unregistered = true
			if change.Now == nil && change.Then == nil {
				return nil
			}
			return fn(change)
		}
		heir := winnerOf(slots, then)
		heirShows := heir != nil && n.mayBeValue(heir)
		switch {
		case winner == nil || then.Allowed(winner):
		case n.mayBeValue(winner):
			change.Lost = &winner.Version
		case heirShows:
			change.Undeleted = &winner.Version
		}
		change.Revived = heir != nil && !now.Allowed(heir) && (heirShows || winner != nil && n.mayBeValue(winner))
		if change.Revived && n.isRegistration(heir) { // it returns with the right of its host; only an ordinary value is protected from it
			change.Revived = winner != nil && n.mayBeValue(winner) && !n.isRegistration(winner)
		}
		change.Displaces = change.Revived && winner != nil
		unseen := change.Lost != nil || change.Undeleted != nil || change.Revived // it happens on other hosts, if not here
		if !unseen && (before == after || change.Now == nil && change.Then == nil) {
			return nil
		}
		return fn(change)
	})
	if err == nil && mayHide {
		err = fn(PathChange{Unregistered: true})
	}
	return live, err
}

// mayBeValue reports whether a slot is a value that has not expired, or this agent cannot tell.
func (n *Snapshot) mayBeValue(s *view.Slot) bool {
	return !s.Has() || s.Load(n.read) != nil || s.Visible(n.now)
}

// livePrefixes is how many prefixes countLive adds to those of rules at most: a tree may have one for each path.
const livePrefixes = 1000

// countLive counts a path by its winning slot, unless that is known to show nothing.
func (n *Snapshot) countLive(live map[string]acl.Live, winner *view.Slot, next *acl.Policy) {
	seen := winner.Has() && winner.Load(n.read) == nil
	if seen && !winner.Visible(n.now) {
		return
	}
	prefix := closestRule(n.policy, next, winner.Tags)
	mayName := seen && (winner.Own || n.policy.MayRead(n.s.self, winner.Tags))
	if prefix == "/" && mayName && len(live) < livePrefixes {
		first, _, _ := strings.Cut(winner.Path[1:], "/")
		prefix += first
	}
	count := live[prefix]
	count.Paths++
	if !seen {
		count.Unseen++
	}
	live[prefix] = count
}

// winnerOf returns the slot that wins a path by policy and time alone, whether or not this agent may read it.
func winnerOf(slots []*view.Slot, r *view.Rules) *view.Slot {
	for _, s := range slots {
		if s.State != view.Void && r.Due(s.Version) && r.Allowed(s) {
			return s
		}
	}
	return nil
}

// liveItem returns the value that a path shows by a slot, or nil if that is nothing.
func (n *Snapshot) liveItem(path string, s *view.Slot) (*Item, error) {
	if s == nil {
		return nil, nil
	}
	item, err := n.itemOf(path, s, false)
	if err != nil || item.Deleted {
		return nil, err
	}
	return &item, nil
}

// KeptOfRevoked returns the keep lines of next that name a version by a key that next revokes, with that key. It reads all slots.
func (n *Snapshot) KeptOfRevoked(ctx context.Context, next *acl.Policy) (map[acl.Keep]record.PublicKey, error) {
	lines, kept := map[acl.Keep]bool{}, map[acl.Keep]record.PublicKey{}
	for _, k := range next.File().Keeps {
		lines[acl.Keep{Version: k.Version, Whole: k.Whole}] = true
	}
	if len(lines) == 0 {
		return nil, nil
	}
	err := schema.ScanSlots(n.view, nil, nil, false, func(_ []byte, s *view.Slot) (bool, error) {
		if !next.Revoked(s.Author) {
			return true, ctx.Err()
		}
		for _, k := range []acl.Keep{{Version: s.Version}, {Version: record.Version{HLC: s.Version.HLC, Write: s.Version.Write}, Whole: true}} {
			if lines[k] {
				kept[k] = s.Author
			}
		}
		return true, ctx.Err()
	})
	return kept, err
}

// Written calls fn for every slot that author wrote at or after since. All versions of a path come together, newest
// first. shown is whether the path shows this one. Path is empty if the agent may not read it or holds nothing of it,
// and Size is -1 if it does not hold this version. Written reads all slots. It ends with ctx, or with an error of fn.
func (n *Snapshot) Written(ctx context.Context, author record.PublicKey, since record.HLC, fn func(item Item, shown bool) error) error {
	var failed error
	rules := n.viewRules(&failed)
	return n.eachPath(ctx, func(slots []*view.Slot) error {
		if !slices.ContainsFunc(slots, func(s *view.Slot) bool { return s.Author == author && s.Version.HLC >= since }) {
			return nil
		}
		path, shown := n.nameOf(slots, rules), view.Resolve(slots, rules).Shown
		if failed != nil {
			return failed
		}
		for _, s := range slots {
			if s.Author != author || s.Version.HLC < since {
				continue
			}
			item := Item{Path: path, Version: s.Version, Author: author, Entry: s.Entry, Size: -1}
			if path != "" && s.Holds() {
				var err error
				item, err = n.itemOf(path, s, false)
				if err != nil {
					return err
				}
			}
			if err := fn(item, s == shown); err != nil {
				return err
			}
		}
		return nil
	})
}

// nameOf returns the name of a path, if one of its entries is held and may be read by one of the rules.
func (n *Snapshot) nameOf(slots []*view.Slot, rules ...*view.Rules) string {
	for _, s := range slots {
		if s.State == view.Void || !s.Has() || !anyReads(rules, s) {
			continue
		}
		if err := s.Load(n.read); err == nil {
			return s.Path
		}
	}
	return ""
}

func anyReads(all []*view.Rules, s *view.Slot) bool {
	return slices.ContainsFunc(all, func(r *view.Rules) bool { return r.Reads(s) })
}

// eachPath calls fn with all slots of each path, in descending order.
func (n *Snapshot) eachPath(ctx context.Context, fn func([]*view.Slot) error) error {
	var slots []*view.Slot
	flush := func() error {
		if len(slots) == 0 {
			return nil
		}
		slices.Reverse(slots)
		err := fn(slots)
		slots = nil
		return err
	}
	err := n.scanSlots(nil, nil, false, func(_ []byte, s *view.Slot) (bool, error) {
		if len(slots) > 0 && slots[0].PathKey() != s.PathKey() {
			if err := errors.Join(ctx.Err(), flush()); err != nil {
				return false, err
			}
		}
		s.Data = bytes.Clone(s.Data)
		slots = append(slots, s)
		return true, nil
	})
	if err != nil {
		return err
	}
	return flush()
}
