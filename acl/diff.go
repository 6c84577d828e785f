package acl

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"syncagent/internal/record"
)

// RightChange is what somebody may do under one policy and not under another, at a prefix and below.
type RightChange struct {
	Subject string // alias, else peer ID, or the name in a certificate
	Path    string // empty for peer
	Gained  Op
	Lost    Op
	Kept    Op // of what is lost at the prefix above
}

// Diff returns the rights that come and go between two policies, by subject and prefix, without those that follow from a
// prefix above. Either may be nil.
// It ends with ctx. Beyond one pass over the policies, its cost grows with the rules that have changed for each subject.
func Diff(ctx context.Context, before, after *Policy) ([]RightChange, error) {
	rules := compareRules(before, after)
	var changes []RightChange
	for _, who := range subjects(before, after) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if gained, lost := changed(who.peer(before), who.peer(after)); gained|lost != 0 {
			changes = append(changes, RightChange{Subject: who.name, Gained: gained, Lost: lost})
		}
		paths := rules.changedFor(who)
		for _, prefix := range slices.Clone(paths) { // an unchanged rule matters only where it keeps what is lost above it
			if who.changeAt(before, after, prefix).Lost != 0 {
				paths = append(paths, rules.after.below(who, prefix)...)
			}
		}
		slices.Sort(paths)
		for _, path := range slices.Compact(paths) {
			if c := who.changeAt(before, after, path); c.Gained|c.Lost|c.Kept != 0 {
				changes = append(changes, c)
			}
		}
	}
	return changes, nil
}

func changed(before, after Op) (gained, lost Op) { return after &^ before, before &^ after }

// changeAt returns what changes for s at a prefix, and does not follow from the one above it.
func (s subject) changeAt(before, after *Policy, path string) RightChange {
	var gainedAbove, lostAbove Op
	if path != "/" && path != "/.sys" { // the rules for everything do not reach what is reserved
		above := cmp.Or(path[:strings.LastIndexByte(path, '/')], "/")
		gainedAbove, lostAbove = changed(s.at(before, above), s.at(after, above))
	}
	has := s.at(after, path)
	gained, lost := changed(s.at(before, path), has)
	return RightChange{s.name, path, gained &^ gainedAbove, lost &^ lostAbove, has & lostAbove}
}

// subject is an identity or a name in certificates.
type subject struct {
	name string
	key  record.PublicKey // zero for names in certificates
}

func subjects(policies ...*Policy) []subject {
	names := map[subject]bool{}
	seen := map[record.PublicKey]bool{}
	for _, p := range slices.Backward(policies) { // what an identity is called after the change is its name
		for name, w := range p.orNone().names {
			// Keys without rights are left out: after years they are most of all.
			if !w.identity || !seen[w.key] && slices.ContainsFunc(policies, func(p *Policy) bool { return p.Live(w.key) }) {
				names[subject{name, w.key}] = true
			}
			seen[w.key] = w.identity
		}
	}
	return slices.SortedFunc(maps.Keys(names), func(a, b subject) int {
		return cmp.Or(cmp.Compare(a.name, b.name), record.CompareKeys(a.key, b.key))
	})
}

func (s subject) peer(p *Policy) (has Op) {
	if p.Member(s.key) {
		has = Peer
	}
	return has
}

func (s subject) at(p *Policy, path string) (has Op) {
	if s.reads(p, path) {
		has |= Read
	}
	if !s.key.IsZero() && p.MayWritePath(s.key, path) {
		has |= Write
	}
	return has
}

func (s subject) reads(p *Policy, path string) bool {
	if s.key.IsZero() {
		return p.MaySubjectRead(s.name, path)
	}
	return p.MayReadPath(s.key, path)
}

// Live counts the live paths at a prefix. Unseen are those of which an agent holds no content, so that they may be deleted.
type Live struct{ Paths, Unseen int }

// ReadLoss is what some may read under one policy and not under another.
type ReadLoss struct {
	Who []string // aliases, and names in certificates, ascending
	// Prefix is where their right to read goes, with all below it; {self} in it stands for the name of each. Empty: they are
	// members no longer, which leaves them what they may read and brings no changes of it.
	Prefix string
	Live   // paths that are lost there, to each of them, or with {self} to all of them together
}

// TakesReads reports whether anybody loses the right to read a prefix by a change of the policy. If not, ReadLosses needs no live paths.
// It ends with ctx.
func TakesReads(ctx context.Context, before, after *Policy) (bool, error) {
	rules := compareRules(before, after)
	for _, who := range subjects(before, after) {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		if slices.ContainsFunc(rules.changedFor(who), func(prefix string) bool { return who.loses(before, after, prefix) }) {
			return true, nil
		}
	}
	return false, nil
}

func (s subject) loses(before, after *Policy, path string) bool {
	return s.reads(before, path) && !s.reads(after, path)
}

// ReadLosses returns the rights to read that a change of the policy takes away, those to the most paths first. A right to read
// where nothing exists is no loss. Live has each path that exists once, at a prefix below which neither policy has a rule for it:
// the longer ClosestRule of the two, or a longer prefix.
// It ends with ctx. The cost grows with the prefixes that each reader loses.
func ReadLosses(ctx context.Context, before, after *Policy, live map[string]Live) ([]ReadLoss, error) {
	var each []*ReadLoss
	rules, paths := compareRules(before, after), slices.Sorted(maps.Keys(live))
	selfRules := slices.DeleteFunc(slices.Clone(before.orNone().file.Rules), func(r Rule) bool { return !hasSelf(r.Path) })
	for _, who := range subjects(before, after) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if who.peer(before) != 0 && who.peer(after) == 0 && after.Live(who.key) {
			each = append(each, &ReadLoss{Who: []string{who.name}})
		}
		var affected []string
		for _, prefix := range rules.changedFor(who) {
			if who.loses(before, after, prefix) {
				affected = append(affected, coveredBy(prefix, paths)...)
			}
		}
		slices.Sort(affected)
		lost := map[string]*ReadLoss{}
		for _, path := range slices.Compact(affected) {
			if !who.loses(before, after, path) {
				continue
			}
			from := who.readsFrom(before, path)
			l := lost[from]
			if l == nil {
				l = &ReadLoss{Who: []string{who.name}, Prefix: selfRule(selfRules, who.name, from)}
				lost[from] = l
				each = append(each, l)
			}
			l.add(live[path])
		}
	}
	return mergeLosses(each), nil
}

// readsFrom returns the highest prefix of a path that who may read, below "/": of everything the parts say more than the sum.
func (s subject) readsFrom(p *Policy, path string) string {
	for i := 1; i < len(path); i++ {
		if path[i] == '/' && s.reads(p, path[:i]) {
			return path[:i]
		}
	}
	return path
}

func (l *Live) add(more Live) {
	l.Paths += more.Paths
	l.Unseen += more.Unseen
}

// selfRule returns the path of the first of these rules with {self} that is about path for an alias; path, if there is none.
func selfRule(rules []Rule, alias, path string) string {
	for _, r := range rules {
		if expandSelf(r.Path, alias) == path {
			return r.Path
		}
	}
	return path
}

// mergeLosses makes one loss of those of many who lose the same.
func mergeLosses(each []*ReadLoss) []ReadLoss {
	type same struct {
		prefix string
		live   Live // zero with {self}, where each has other paths
	}
	found := map[same]*ReadLoss{}
	var all []*ReadLoss
	for _, l := range each {
		if l.Prefix != "" && l.Paths == 0 {
			continue
		}
		key := same{l.Prefix, l.Live}
		if hasSelf(l.Prefix) {
			key.live = Live{}
		}
		one := found[key]
		if one == nil {
			found[key] = l
			all = append(all, l)
			continue
		}
		one.Who = append(one.Who, l.Who...)
		if hasSelf(l.Prefix) {
			one.add(l.Live)
		}
	}
	losses := make([]ReadLoss, len(all))
	for i, l := range all {
		if len(l.Who) == 1 {
			l.Prefix = expandSelf(l.Prefix, l.Who[0])
		}
		losses[i] = *l
	}
	slices.SortStableFunc(losses, func(a, b ReadLoss) int {
		return cmp.Or(cmp.Compare(b.Paths, a.Paths), cmp.Compare(a.Prefix, b.Prefix))
	})
	return losses
}

// ClosestRule returns the longest prefix that a rule is about and that covers a path with these tags; "/" if there is none.
func (p *Policy) ClosestRule(tags []record.Tag) string {
	if p == nil || len(tags) == 0 {
		return "/"
	}
	for i, tag := range slices.Backward(tags) {
		if n := p.byTag[tag]; n != nil && n.depth == i+1 {
			return n.path
		}
	}
	if tags[0] == p.sys {
		return "/.sys"
	}
	return "/"
}
