package changelog

import (
	"bytes"
	"encoding/hex"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/crdtstore"
	"syncagent/internal/deployrecord"
	"syncagent/internal/record"
)

// longestRun is how long before its record a run may have written. It bounds the work that a forged record can cause.
const longestRun = 24 * time.Hour

// run is the record of a run, with the writes and policies that it claims.
type run struct {
	deployrecord.Record
	path     string
	name     deployrecord.Name
	holder   record.Version   // the write that has this record
	writes   []record.Version // those of values come first, each part in the order of the run
	policies []record.ID
}

// runIn returns the record that a write holds, or nil.
func (l *Log) runIn(w crdtstore.Logged) *run {
	for _, p := range w.Paths {
		name, isRun := deployrecord.NameOfRun(p.Path)
		if !isRun || p.Deleted {
			continue
		}
		item, err := l.Snapshot.Version(p.Path, p.Version)
		if err != nil {
			continue // its writes are listed one by one
		}
		if decoded, err := deployrecord.Decode(item.Value); err == nil {
			return newRun(decoded, p.Path, name, w.Version)
		}
	}
	return nil
}

func newRun(from deployrecord.Record, path string, name deployrecord.Name, holder record.Version) *run {
	r := &run{Record: from, path: path, name: name, holder: holder}
	for _, part := range []string{deployrecord.PartValues, deployrecord.PartServices} {
		for _, w := range from.Writes {
			v := holder
			if w.Version != "" {
				v, _, _ = record.ParseVersion(w.Version) // what is invalid is too old
				v.Index = 0
			}
			if w.Part == part && r.mayHaveMade(v.HLC.Time()) {
				r.writes = append(r.writes, v)
			}
		}
	}
	for _, text := range from.PolicyHashes {
		if hash, err := hex.DecodeString(text); err == nil && len(hash) == len(record.ID{}) {
			r.policies = append(r.policies, record.ID(hash))
		}
	}
	return r
}

func (r *run) mayHaveMade(at time.Time) bool { return r.holder.HLC.Time().Sub(at) <= longestRun }

// ids returns the IDs of all that the run claims.
func (r *run) ids() []record.ID {
	ids := []record.ID{r.holder.Write}
	for _, v := range r.writes {
		ids = append(ids, v.Write)
	}
	return append(ids, r.policies...)
}

// signedBy is something that only counts for one author.
type signedBy[T comparable] struct {
	author record.PublicKey
	what   T
}

// grouper joins writes, which it gets the newest first, and the policies to changes.
type grouper struct {
	*Log
	prefix string
	own    bool // see Query

	changes []*Change
	runs    map[signedBy[string]]*Change         // by the path of their record
	claims  map[signedBy[record.Version]]*Change // the writes that records name, and that have not come yet
	authors map[record.Version]record.PublicKey  // of the writes that have come
	alone   map[signedBy[record.Version]]*Change // the writes that no record has named so far
	oldest  record.HLC                           // of all claims
	claimed map[record.ID]bool                   // the policies that belong to a run

	visible, paths int // the changes that match, and their paths
	historyEnds    time.Time
}

func (l *Log) newGrouper(prefix string, own bool) *grouper {
	return &grouper{
		Log: l, prefix: prefix, own: own, oldest: ^record.HLC(0), runs: map[signedBy[string]]*Change{},
		claims: map[signedBy[record.Version]]*Change{}, authors: map[record.Version]record.PublicKey{},
		alone: map[signedBy[record.Version]]*Change{}, claimed: map[record.ID]bool{},
	}
}

// awaits reports whether a change may still get a write of this time.
func (g *grouper) awaits(at record.HLC) bool { return len(g.claims) > 0 && at >= g.oldest }

func isOwn(p crdtstore.LoggedPath) bool { return p.Own || record.Covers(deployrecord.Root, p.Path) }

// startsRow reports whether the path of a write that was read last is the first to show that the write is a new row, and no part of one
// that has come. A record is at the end of its write, so it has been read by then. The caller has checked that no run awaits the write.
func (g *grouper) startsRow(w crdtstore.Logged) bool {
	shows := func(p crdtstore.LoggedPath) bool {
		return !isOwn(p) && !p.Renewal && record.Covers(g.prefix, p.Path) && g.Reads(p.Path)
	}
	last := len(w.Paths) - 1
	if last < 0 || !shows(w.Paths[last]) || slices.ContainsFunc(w.Paths[:last], shows) {
		return false
	}
	r := g.runIn(w)
	if r == nil {
		return true
	}
	hasCome := func(v record.Version) bool { return g.alone[signedBy[record.Version]{w.Author, v}] != nil }
	return g.runs[signedBy[string]{w.Author, r.path}] == nil && !slices.ContainsFunc(r.writes, hasCome)
}

func (g *grouper) add(w crdtstore.Logged) error {
	c := g.changeOf(w)
	g.authors[w.Version] = w.Author
	delete(g.claims, signedBy[record.Version]{w.Author, w.Version})
	c.writes = append(c.writes, w.Version)

	c.own = c.run == nil && !slices.ContainsFunc(w.Paths, func(p crdtstore.LoggedPath) bool { return !isOwn(p) && !p.Renewal })
	for _, p := range w.Paths {
		switch {
		case record.Reserved(p.Path), c.own && !g.own, !c.own && isOwn(p):
		case !g.Reads(p.Path):
			c.denied = true
		case record.Covers(g.prefix, p.Path):
			g.match(c)
			g.addPath(c, p)
		case record.Covers(api.ServicesPrefix, p.Path):
			g.addPath(c, p)
		}
	}
	for _, u := range w.Unread {
		g.addUnread(c, u)
	}
	if c.run == nil && c.matches {
		g.changes = append(g.changes, c)
	}
	if c.run == nil && !c.own {
		g.alone[signedBy[record.Version]{w.Author, w.Version}] = c
	}
	return nil
}

// changeOf returns the change to which a write belongs.
func (g *grouper) changeOf(w crdtstore.Logged) *Change {
	c := &Change{id: w.Version.Write, time: w.Version.HLC.Time(), author: w.Author, run: g.runIn(w)}
	if c.run == nil {
		if claimed := g.claims[signedBy[record.Version]{w.Author, w.Version}]; claimed != nil {
			return claimed
		}
		return c
	}
	key := signedBy[string]{w.Author, c.run.path}
	if known := g.runs[key]; known != nil { // a run stores its record after each step
		return known
	}
	g.runs[key] = c
	g.changes = append(g.changes, c)
	for _, v := range c.run.writes {
		claim := signedBy[record.Version]{w.Author, v}
		if part := g.alone[claim]; part != nil {
			delete(g.alone, claim)
			g.join(c, part)
		} else if _, came := g.authors[v]; !came {
			g.claims[claim] = c
			g.oldest = min(g.oldest, v.HLC)
		}
	}
	return c
}

// join adds a write to its run that is dated after the record: within the same millisecond, or above a version that was dated ahead.
func (g *grouper) join(c, part *Change) {
	c.writes, c.paths = append(c.writes, part.writes...), append(c.paths, part.paths...)
	c.denied, c.incomplete = c.denied || part.denied, c.incomplete || part.incomplete
	if part.matches {
		part.matches = false
		g.visible--
		g.match(c)
	}
}

func (g *grouper) match(c *Change) {
	if !c.matches {
		c.matches = true
		g.visible++
	}
}

func (g *grouper) addPath(c *Change, p crdtstore.LoggedPath) {
	c.paths = append(c.paths, p)
	g.paths++
	if p.Dropped != 0 && !p.Renewal && !p.Own {
		g.endHistory(p.Dropped.Time())
	}
}

func (g *grouper) endHistory(at time.Time) {
	if at.After(g.historyEnds) {
		g.historyEnds = at
	}
}

// addUnread notes a version without a path. A change is whole without the older records of its run, and without the record of an undo
// that concerns no deploy.
func (g *grouper) addUnread(c *Change, u crdtstore.Unread) {
	below := func(prefix string) bool { return slices.Contains(u.Tags, g.Network.TagOf(prefix)) }
	switch {
	case below(deployrecord.NoDeploy.Prefix()):
	case u.Denied:
		c.denied = true
	case !below(deployrecord.Root):
		c.incomplete = true
	}
}

func (g *grouper) listsPolicies() bool { return g.SeesPolicies && g.prefix == "/" }

// listedSince returns a time before which a listing has no row.
func (g *grouper) listedSince(q Query) time.Time {
	since := q.Since.Truncate(time.Millisecond)
	if g.visible < q.Limit {
		return since
	}
	oldest := slices.MinFunc(g.changes, func(a, b *Change) int { return a.time.Compare(b.time) })
	return slices.MaxFunc([]time.Time{since, oldest.time}, time.Time.Compare)
}

// findEarlierClaims notes the policies of the runs that are too old for a listing. A policy has the time of its arrival, so on a host
// that was off or has joined late, it would otherwise be a row of its own, under an ID that other hosts do not list.
// It reads all records, unless no policy can be in a listing that goes back to a time.
func (g *grouper) findEarlierClaims(since time.Time) error {
	texts := g.Store.PolicyTexts()
	taken := g.takenAt(texts)
	var hashes [][]byte
	for _, text := range texts {
		claims := func(c *Change) bool { return c.run != nil && slices.Contains(c.run.policies, text.Hash) }
		if !taken[text.Hash].Before(since) || slices.ContainsFunc(g.changes, claims) {
			hashes = append(hashes, hex.AppendEncode(nil, text.Hash[:]))
		}
	}
	if len(hashes) == 0 {
		return nil
	}
	return g.Snapshot.List(deployrecord.Root, true, func(item crdtstore.Item) error {
		name, isRun := deployrecord.NameOfRun(item.Path)
		listed := g.runs[signedBy[string]{item.Author, item.Path}] != nil
		if !isRun || listed || !slices.ContainsFunc(hashes, func(hash []byte) bool { return bytes.Contains(item.Value, hash) }) {
			return nil
		}
		decoded, _ := deployrecord.Decode(item.Value) // what is invalid claims nothing
		r := newRun(decoded, item.Path, name, item.Version)
		for _, hash := range r.policies {
			g.claimed[hash] = g.claimed[hash] || r.mayHaveMade(taken[hash])
		}
		return nil
	})
}

// finish adds the policies, and returns the changes that match, the newest first.
func (g *grouper) finish() []*Change {
	listsPolicies := g.listsPolicies()
	texts := g.Store.PolicyTexts()
	taken, claimed := g.takenAt(texts), g.claimed
	for _, c := range slices.Backward(g.changes) { // the first claim counts
		if c.run == nil {
			continue
		}
		for _, hash := range c.run.policies {
			if at := taken[hash]; !claimed[hash] && (at.IsZero() || c.run.mayHaveMade(at)) {
				claimed[hash] = true
				c.policies = append(c.policies, hash)
				c.matches = c.matches || listsPolicies
			}
		}
		g.identify(c)
	}
	all := slices.DeleteFunc(g.changes, func(c *Change) bool { return !c.matches })
	if !listsPolicies {
		return all
	}
	for _, text := range texts {
		hasParent := slices.ContainsFunc(texts, func(other *acl.Signed) bool { return isParent(other, text) })
		if !hasParent && text.File.HasParent() {
			g.endHistory(taken[text.Hash])
		}
		if !claimed[text.Hash] {
			signer, _ := text.SignedBy(g.Network, g.Store.Admins().Keys())
			all = append(all, &Change{id: text.Hash, time: taken[text.Hash], author: signer, policies: []record.ID{text.Hash}})
		}
	}
	slices.SortStableFunc(all, func(a, b *Change) int { return b.time.Compare(a.time) })
	return all
}

func isParent(parent, of *acl.Signed) bool {
	return of.File.HasParent() && of.File.Lineage().Parent == parent.Hash
}

// takenAt returns when this agent took each text. A text has no date, and one that came after its successor gets the time of that.
func (g *grouper) takenAt(texts []*acl.Signed) map[record.ID]time.Time {
	taken := map[record.ID]time.Time{}
	var last time.Time
	for _, text := range texts {
		if at := g.Store.PolicyTaken(text.Hash); last.IsZero() || at.Before(last) {
			last = at
		}
		taken[text.Hash] = last
	}
	return taken
}

// identify gives a run the ID of its first write of values. A host that may not read the record lists that write under the same ID.
func (g *grouper) identify(c *Change) {
	writes := slices.DeleteFunc(slices.Clone(c.run.writes), func(v record.Version) bool {
		author, came := g.authors[v]
		return came && author != c.author
	})
	switch {
	case len(writes) > 0:
		c.id = writes[0].Write
	case len(c.policies) > 0:
		c.id = c.policies[0]
	}
}
