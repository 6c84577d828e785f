package crdtstore

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// rolloutFiles is the directory of a rollout that has its copies of values.
const rolloutFiles = "files/"

// PlanErasure returns what an order has to say to erase the history of a path and of its copies in rollouts, sorted by path. With
// recursive it includes all paths below these, and reads all slots. It fails with an *UnknownError unless this agent shows the newest
// version of each path, with a *record.PathError, ErrTooLarge or ErrNoPolicy, or when ctx ends.
func (n *Snapshot) PlanErasure(ctx context.Context, path string, recursive bool) ([]erasure.PathPlan, error) {
	return n.planErasure(ctx, path, recursive, erasure.MaxPaths)
}

// planErasure fails if more than limit paths have something to erase that no accepted order covers.
func (n *Snapshot) planErasure(ctx context.Context, path string, recursive bool, limit int) ([]erasure.PathPlan, error) {
	path, err := record.CleanPrefix(path)
	switch {
	case err != nil:
		return nil, err
	case record.Reserved(path):
		return nil, &record.PathError{Path: path, Reason: "paths below /.sys cannot be erased"}
	case path == "/" && !recursive:
		return nil, errIsDirectory(path)
	case n.policy == nil:
		return nil, ErrNoPolicy
	case n.unsynced:
		return nil, &UnknownError{Path: path, Reason: NotSynced}
	}
	p, err := newErasurePlanner(n, path)
	if err != nil {
		return nil, err
	}
	p.limit = limit
	if recursive {
		err = n.eachPath(ctx, p.addIfBelow)
	} else {
		err = p.addRoots()
	}
	if err := cmp.Or(err, p.failed); err != nil {
		return nil, err
	}
	if err := p.addIfEmpty(path, recursive); err != nil {
		return nil, err
	}
	p.addRolloutTargets()
	if !recursive { // else they are mostly part of the plan
		if err := p.addConflictCopies(path); err != nil {
			return nil, err
		}
	}
	return slices.SortedFunc(maps.Values(p.plans), func(a, b erasure.PathPlan) int {
		return cmp.Or(strings.Compare(a.Path, b.Path), bytes.Compare(a.Key[:], b.Key[:]))
	}), nil
}

func errIsDirectory(path string) error {
	return &record.PathError{Path: path, Reason: "it is not a value; add -r to erase the history of all values below it"}
}

// erasurePlanner makes one plan.
type erasurePlanner struct {
	n      *Snapshot
	rules  *view.Rules
	failed error        // of rules
	signed *erasure.Set // what present admins have ordered: a new host accepts nothing else
	roots  []planRoot   // the last one is the path that was asked for
	sys    record.Tag   // of /.sys, which "/" does not cover
	plans  map[record.Tag]erasure.PathPlan

	// fresh is how many plans have an item that no accepted order implies, and limit how many may. Erased paths stay known for ever, so
	// they must not use up the limit.
	fresh, limit int
}

// planRoot is the path that was asked for, or its copy in a rollout.
type planRoot struct {
	path string
	tags []record.Tag // none for "/"
}

func newErasurePlanner(n *Snapshot, path string) (*erasurePlanner, error) {
	p := &erasurePlanner{n: n, sys: n.s.network.TagOf("/.sys"), plans: map[record.Tag]erasure.PathPlan{}}
	p.rules = n.lookupRules(&p.failed)
	for above := range record.Prefixes(path) {
		root := path
		if above != path {
			root = record.Join(record.RolloutDir(above), rolloutFiles+record.Relative(above, path))
		}
		switch {
		case root == "/":
			p.roots = append(p.roots, planRoot{path: root})
		case record.CheckPath(root) == nil: // a copy may be over the limits, and then there is none
			p.roots = append(p.roots, planRoot{root, n.s.network.Tags(root)})
		}
	}
	orders, err := schema.ReadAccepted(n.view)
	var signed []erasure.Item
	for _, o := range orders {
		if n.s.Admins().Has(o.Author) {
			signed = append(signed, o.Items...)
		}
	}
	p.signed = erasure.NewSet(signed)
	return p, err
}

func (p *erasurePlanner) addRoots() error {
	for _, root := range p.roots {
		slots, err := p.n.slots(p.n.s.network.PathKey(root.path))
		if err == nil {
			err = p.addNamed(root.path, slots)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addIfBelow adds a path that is at or below a root. Tags alone do not prove that: a writer can put any path key below its own prefix,
// and its version would become the floor of a foreign path. So only a path whose name is known gets a floor.
func (p *erasurePlanner) addIfBelow(slots []*view.Slot) error {
	if !slices.ContainsFunc(slots, p.claimsRoot) {
		return nil
	}
	key := slots[0].PathKey()
	name := p.n.nameOf(slots, p.rules)
	for _, root := range p.roots {
		if len(root.tags) > 0 && root.tags[len(root.tags)-1] == key {
			name = root.path
		}
	}
	if name == "" {
		return p.add(erasure.PathPlan{Key: key}, slices.DeleteFunc(slots, func(s *view.Slot) bool { return !p.claimsRoot(s) }))
	}
	below := slices.ContainsFunc(p.roots, func(root planRoot) bool { return record.Covers(root.path, name) })
	if !below || record.Reserved(name) {
		return nil
	}
	return p.addNamed(name, slots)
}

// claimsRoot reports whether the tags of a slot put it at or below a root.
func (p *erasurePlanner) claimsRoot(s *view.Slot) bool {
	return slices.ContainsFunc(p.roots, func(root planRoot) bool {
		if root.path == "/" {
			return s.Tags[0] != p.sys
		}
		return len(s.Tags) >= len(root.tags) && slices.Equal(s.Tags[:len(root.tags)], root.tags)
	})
}

func (p *erasurePlanner) addNamed(path string, slots []*view.Slot) error {
	tags := p.n.s.network.Tags(path)
	slots = slices.DeleteFunc(slots, func(s *view.Slot) bool { return !slices.Equal(s.Tags, tags) })
	if len(slots) == 0 {
		return nil
	}
	return p.add(erasure.PathPlan{Path: path, Key: tags[len(tags)-1]}, slots)
}

// add completes the plan for a path with these slots, which are in descending order.
func (p *erasurePlanner) add(plan erasure.PathPlan, slots []*view.Slot) error {
	latest := view.Latest(slots, p.rules)
	if err := p.checkKnown(plan.Path, latest); err != nil {
		return err
	}
	accepted, _ := p.n.erasures.Floor(plan.Key)
	for _, s := range slots {
		if s == latest {
			break
		}
		switch {
		case s.Version.Compare(accepted) < 0: // it is covered already
		case s.State == view.Void || !p.rules.Allowed(s):
			plan.Items = append(plan.Items, erasure.Item{Path: plan.Key, Version: s.Version, Kind: erasure.Single})
		default:
			plan.Newer++
		}
	}
	if err := p.addFloor(&plan, latest); err != nil {
		return err
	}
	plan = p.finish(plan, slots)
	if slices.ContainsFunc(plan.Items, func(i erasure.Item) bool { return !p.n.erasures.Implies(i) }) {
		p.fresh++
	}
	if p.fresh > p.limit {
		return fmt.Errorf("%w: more than %d paths to erase; name a longer prefix, or single paths", ErrTooLarge, p.limit)
	}
	return nil
}

// checkKnown fails unless this agent shows the version that decides a path, if there is one.
func (p *erasurePlanner) checkKnown(path string, latest *view.Slot) error {
	why := p.rules.WhyNotShown(latest)
	if why == Known && latest != nil && path == "" { // its entry is damaged
		why = NotArrived
	}
	if why == Known {
		return nil
	}
	unknown := &UnknownError{Path: cmp.Or(path, "a path below "+p.roots[len(p.roots)-1].path), Reason: why}
	return fmt.Errorf("%w; %s wrote that version", unknown, cmp.Or(p.n.policy.Alias(latest.Author), latest.Author.String()))
}

// addFloor adds the version that decides a path as its floor. Without one, hosts still have to confirm the floor of an earlier order.
func (p *erasurePlanner) addFloor(plan *erasure.PathPlan, latest *view.Slot) error {
	floor, expired := p.n.erasures.Floor(plan.Key)
	if latest != nil {
		if err := p.n.describe(latest); err != nil {
			return err
		}
		floor, expired = latest.Version, latest.Over(p.n.now)
		plan.Stays = latest.Visible(p.n.now)
	}
	switch {
	case expired:
		plan.Items = append(plan.Items, erasure.Item{Path: plan.Key, Version: floor, Kind: erasure.Expired})
	case !floor.IsZero():
		plan.Items = append(plan.Items, erasure.Item{Path: plan.Key, Version: floor, Kind: erasure.Below})
	}
	plan.ForgetsMode = latest != nil && latest.Kind == record.KindDelete
	return nil
}

// finish finds out what is new about a plan, and adds and returns it. A path without an item gets one that only asks for a rewrite.
func (p *erasurePlanner) finish(plan erasure.PathPlan, slots []*view.Slot) erasure.PathPlan {
	if len(plan.Items) == 0 {
		plan.Items = []erasure.Item{{Path: plan.Key, Kind: erasure.None}}
	}
	for _, i := range plan.Items {
		if !p.signed.Implies(i) {
			plan.New = append(plan.New, i)
		}
	}
	ending := erasure.NewSet(plan.New)
	for _, s := range slots {
		if ending.Ends(plan.Key, s.Version) && !p.n.erasures.Ends(plan.Key, s.Version) {
			plan.Versions = append(plan.Versions, erasure.Authored{Version: s.Version, Author: s.Author})
		}
	}
	p.plans[plan.Key] = plan
	return plan
}

// addIfEmpty adds the path that was asked for, if no version of it is known. Its bytes may still lie in the files of the database.
func (p *erasurePlanner) addIfEmpty(path string, recursive bool) error {
	plan := erasure.PathPlan{Path: path, Key: p.n.s.network.PathKey(path), Empty: true}
	if _, known := p.plans[plan.Key]; known || (recursive && len(p.plans) > 0) {
		return nil
	}
	if !recursive {
		err := p.n.rows(path, func(string, schema.Shown) error { return errIsDirectory(path) })
		if err != nil {
			return err
		}
	}
	err := p.addFloor(&plan, nil)
	p.finish(plan, nil)
	return err
}

// addRolloutTargets adds the paths that the copies in rollouts stand for, because mirrors know a copy by that name.
func (p *erasurePlanner) addRolloutTargets() {
	for _, plan := range slices.Collect(maps.Values(p.plans)) {
		prefix, name, _ := record.CutRollout(plan.Path)
		rest, isCopy := strings.CutPrefix(name, rolloutFiles)
		if !isCopy {
			continue
		}
		target := record.Join(prefix, rest)
		key := p.n.s.network.PathKey(target)
		if _, planned := p.plans[key]; !planned {
			p.finish(erasure.PathPlan{Path: target, Key: key}, nil)
		}
	}
}
