package deployrecord

import (
	"cmp"
	"slices"
)

// Limits of the lists in a Lineage.
const (
	MaxAncestors = 1000
	maxDeploys   = 1000
	maxRuns      = 32
)

// shortID is the number of digits by which a Lineage lists an earlier commit. It keeps the record small, and 64 bits do not collide
// by chance.
const shortID = 16

// Lineage is what the runs of a name have learned about their repository. Each run hands it on, so a shallow clone loses nothing that
// an earlier run knew. All lists have the newest first.
type Lineage struct {
	Repository Repository `json:"repository,omitzero"`
	Commit     string     `json:"commit,omitempty"`    // the deployed commit; a run from no checkout leaves it
	Ancestors  []string   `json:"ancestors,omitempty"` // of the deployed commit and of earlier ones
	Deploys    []string   `json:"deploys,omitempty"`   // the commits that were deployed before it
	Runs       []string   `json:"runs,omitempty"`      // the runs whose records this run has seen
}

// Repository tells repositories apart. Each field is empty if the checkout does not have it.
type Repository struct {
	Root   string `json:"root,omitempty"`   // the first commit
	Origin string `json:"origin,omitempty"` // a hash of the address that it was cloned from
}

// Checkout describes the files of a run. Files in no checkout have only Selects.
type Checkout struct {
	Repository Repository
	Commit     string
	Ancestors  []string // as far as it has them, the nearest first
	Deployed   []string // the deployed commit and its ancestors, if it has fetched them
	Selects    []Selection
}

// Relation is where a checkout stands to the deployed commit.
type Relation int

// The relations. Only Behind and Foreign refuse a run.
const (
	Unknown Relation = iota // no commit is deployed, or the files are in no checkout
	Same                    // it is the deployed commit
	Ahead                   // the deployed commit is among its ancestors
	Beside                  // neither is known to precede the other, as after a rebase or in a shallow clone
	Behind                  // it is an ancestor of the deployed commit, or an earlier deploy
	Foreign                 // it belongs to another repository
)

// Relate compares a checkout with the deployed commit. Only the IDs of commits decide, never their dates.
func (r Record) Relate(c Checkout) Relation {
	l := r.Lineage
	switch {
	case l.Commit == "" || c.Commit == "":
		return Unknown
	case c.Commit == l.Commit:
		return Same
	case slices.Contains(c.Ancestors, l.Commit):
		return Ahead
	}
	known := map[string]bool{}
	for _, id := range slices.Concat(l.Ancestors, l.Deploys, c.Deployed) {
		known[short(id)] = true
	}
	isKnown := func(id string) bool { return known[short(id)] }
	switch {
	case isKnown(c.Commit):
		return Behind
	case !slices.ContainsFunc(c.Ancestors, isKnown) && r.isForeign(c):
		return Foreign
	}
	return Beside
}

// isForeign reports whether a checkout that shares no commit with the record belongs to another repository. Another origin alone is no
// proof, because a repository can be renamed or mirrored. Another root is none if the origin stays: then its history was rewritten.
func (r Record) isForeign(c Checkout) bool {
	was, is := r.Lineage.Repository, c.Repository
	origins := was.Origin != "" && is.Origin != ""
	switch {
	case origins && was.Origin == is.Origin:
		return false
	case was.Root != "" && is.Root != "":
		return was.Root != is.Root
	}
	kept := func(old Selection) bool {
		return slices.ContainsFunc(c.Selects, func(s Selection) bool { return s.Prefix == old.Prefix })
	}
	return origins && len(r.Selects) > 0 && !slices.ContainsFunc(r.Selects, kept)
}

// Next returns the lineage of the run that follows the one of this record, and deploys a checkout.
func (r Record) Next(c Checkout) Lineage {
	l := r.Lineage
	if r.Run != "" {
		l.Runs = merged(maxRuns, []string{r.Run}, l.Runs)
	}
	if c.Commit == "" {
		return l
	}
	switch r.Relate(c) {
	case Behind: // a rollback, after which the later commits may be deployed again
		l.Ancestors, l.Deploys = after(l.Ancestors, short(c.Commit)), after(l.Deploys, short(c.Commit))
	case Ahead, Beside:
		l.Deploys = merged(maxDeploys, []string{short(l.Commit)}, l.Deploys)
	}
	var own []string
	for _, id := range c.Ancestors {
		own = append(own, short(id))
	}
	l.Commit = c.Commit
	l.Ancestors = merged(MaxAncestors, own, l.Ancestors)
	l.Repository.Root = cmp.Or(c.Repository.Root, l.Repository.Root)
	l.Repository.Origin = cmp.Or(c.Repository.Origin, l.Repository.Origin)
	return l
}

// Follows reports whether this is the record of a run, or of a later one that has seen its record.
func (r Record) Follows(run string) bool { return r.Run == run || slices.Contains(r.Lineage.Runs, run) }

func short(id string) string { return id[:min(len(id), shortID)] }

// after returns the part of a list behind an item, or nothing if the list lacks the item.
func after(list []string, item string) []string {
	if n := slices.Index(list, item); n >= 0 {
		return list[n+1:]
	}
	return nil
}

// merged returns the first distinct items of two lists, up to a limit.
func merged(limit int, first, second []string) (all []string) {
	seen := map[string]bool{}
	for _, item := range slices.Concat(first, second) {
		if !seen[item] && len(all) < limit {
			seen[item] = true
			all = append(all, item)
		}
	}
	return all
}
