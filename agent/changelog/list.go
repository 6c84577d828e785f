package changelog

import (
	"context"
	"encoding/hex"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/deployrecord"
	"syncagent/internal/record"
)

// Log is the changes in one snapshot, as one caller sees them. It is for one goroutine.
type Log struct {
	Store        kv.Store
	Snapshot     kv.Snapshot
	Network      record.NetworkID
	Reads        func(path string) bool // the caller may read it
	SeesPolicies bool
}

// Query selects the changes of List.
type Query struct {
	Prefix   string
	Since    time.Time // zero: no limit
	Limit    int
	Own      bool // also the writes of syncagent itself
	InMemory bool // see crdtstore.WriteQuery
}

// Listing is the result of List.
type Listing struct {
	Changes     []*Change // the newest first
	More        bool      // there are older ones
	HistoryEnds time.Time // changes up to this time are missing; zero: none is known to be
}

// maxPaths limits the paths of a listing, and so its memory.
const maxPaths = 200_000

// List returns the newest changes.
func (l *Log) List(ctx context.Context, q Query) (Listing, error) {
	g := l.newGrouper(q.Prefix, q.Own)
	isOld := func(t time.Time) bool { return t.Before(q.Since.Truncate(time.Millisecond)) }
	cut, more := q.InMemory, false
	enough := func(next crdtstore.Logged) bool {
		at := next.Version.HLC
		if g.awaits(at) {
			return false
		}
		more = g.visible == q.Limit && g.startsRow(next) // that row is not listed, and may have thousands of paths
		ends := more || g.visible > q.Limit || g.paths > maxPaths || isOld(at.Time())
		cut = cut || ends
		return ends
	}
	writes := crdtstore.WriteQuery{
		Prefixes: []string{q.Prefix, api.ServicesPrefix, deployrecord.Root}, Heartbeats: q.Own, InMemory: q.InMemory, Enough: enough,
	}
	if err := l.Snapshot.Writes(ctx, writes, g.add); err != nil {
		return Listing{}, err
	}
	if cut && g.listsPolicies() {
		if err := g.findEarlierClaims(g.listedSince(q)); err != nil {
			return Listing{}, err
		}
	}
	all := slices.DeleteFunc(g.finish(), func(c *Change) bool { return isOld(c.time) })
	out := Listing{Changes: all[:min(len(all), q.Limit)], More: more || len(all) > q.Limit || g.paths > maxPaths}

	ends := slices.MaxFunc([]time.Time{g.historyEnds, l.Snapshot.ForgottenUntil()}, time.Time.Compare)
	beyondLimit := out.More && len(out.Changes) > 0 && ends.Before(out.Changes[len(out.Changes)-1].time)
	if !isOld(ends) && !beyondLimit {
		out.HistoryEnds = ends
	}
	return out, nil
}

// Change is a run, a write or a policy.
type Change struct {
	id       record.ID
	time     time.Time
	author   record.PublicKey
	writes   []record.Version
	paths    []crdtstore.LoggedPath // that the caller sees
	policies []record.ID
	run      *run // nil: it has no record

	matches    bool // it has something below the prefix
	own        bool // all of it is syncagent's own
	denied     bool
	incomplete bool
}

// Message returns the change as the API has it, without a result.
func (l *Log) Message(c *Change) *apiv1.LoggedChange {
	policy := l.Store.Policy()
	by := kv.EntryOf(&crdtstore.Item{Author: c.author, Version: record.Version{HLC: 1}}, policy)
	m := &apiv1.LoggedChange{
		Id: c.id.String(), Time: timestamppb.New(c.time), Author: by.GetAuthor(), Alias: by.GetAlias(),
		Own: c.own, Denied: c.denied, Incomplete: c.incomplete, Current: c.isInForce(policy),
	}
	for _, v := range slices.Backward(c.writes) {
		m.Writes = append(m.Writes, v.WriteString())
	}
	for _, hash := range c.policies {
		m.Policies = append(m.Policies, hex.EncodeToString(hash[:]))
	}
	for _, p := range c.paths {
		m.Current = m.GetCurrent() || p.Current
		if record.Covers(api.ServicesPrefix, p.Path) {
			m.Services = true
		} else {
			m.Paths = append(m.Paths, p.Path)
		}
	}
	slices.Sort(m.Paths)
	m.Paths = slices.Compact(m.Paths)
	m.Values = int64(len(m.Paths))
	m.Paths = m.Paths[:min(len(m.Paths), record.MaxSlots)]
	switch r := c.run; {
	case r == nil:
	case !l.Reads(r.path): // without the record of a deploy, undo could not keep apply from repeating it
		m.Denied = c.denied || r.name != deployrecord.NoDeploy
	default:
		m.Commit, m.Edited, m.Message, m.Undoes, m.Redo = r.Commit, r.Edited, r.Message, r.Undoes, r.Redo
		if r.name != deployrecord.NoDeploy {
			m.Deploy = string(r.name)
		}
	}
	return m
}

// isInForce reports whether the change has signed this policy.
func (c *Change) isInForce(p *acl.Policy) bool { return slices.Contains(c.policies, p.Hash()) }
