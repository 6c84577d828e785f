package audit

import (
	"cmp"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Maker is what is known of the agent that made a backup, at that moment.
type Maker struct {
	Self    record.PublicKey
	Texts   []*acl.Signed // the policies that it trusted
	Now     int64         // its agent time, Unix milliseconds
	Digest  [32]byte      // of its view
	Waiting map[record.ID]bool
	Exact   bool // the backup says which writes waited and which values were damaged; those of earlier releases do not
}

// View is what the maker showed.
type View struct {
	Values  []*Value           // one for each path, ascending
	Waiting map[record.ID]bool // writes that it did not show, as something of them had not arrived
	Visible int64              // of the values
	// Proven is whether the view has the maker's digest. If not, it has all that the backup can give, and Gaps may say what is missing.
	Proven bool
	Gaps   []Gap
}

// Gap is the newest version of a path, which is not in the backup although other values of its write are.
type Gap struct {
	Path   string // empty if the backup has no version of it
	Beside string // a path of the same write
	Older  bool   // the view has an older value of it
}

// View ends the audit. Backups of earlier releases do not say which writes waited, nor which large values had lost a chunk. So the
// likely answers are tried, until one gives the digest.
func (a *Audit) View(m Maker) View {
	a.endBlock()
	policy := acl.Compile(a.network, acl.Effective(m.Texts), m.Texts).
		WithHosts(a.network, a.sightings, acl.Observer{Self: m.Self, Now: time.UnixMilli(m.Now)})
	rules := view.Rules{Now: m.Now}
	counts := func(w *write, index uint16, tags []record.Tag) bool {
		return rules.Due(w.version(index)) && policy.Allowed(w.author, tags, w.version(index))
	}
	a.values = slices.DeleteFunc(a.values, func(v Value) bool { return !v.noted && !counts(v.write, v.index, a.network.Tags(v.Path)) })
	a.gaps = slices.DeleteFunc(a.gaps, func(g gap) bool { return !counts(g.write, g.index, g.tags) || !policy.MayRead(m.Self, g.tags) })
	slices.SortFunc(a.values, func(x, y Value) int {
		if c := cmp.Compare(x.Path, y.Path); c != 0 {
			return c
		}
		return y.Version().Compare(x.Version())
	})

	most := a.resolve(m.Waiting, false, m.Digest)
	if most.Proven || m.Exact {
		return most
	}
	young, all := make(map[record.ID]bool), make(map[record.ID]bool)
	a.eachGap(most, func(g gap, _ *Value) {
		all[g.write.id] = true
		if m.Now-g.write.hlc.Milli() <= view.Horizon.Milliseconds() {
			young[g.write.id] = true
		}
	})
	for _, waiting := range []map[record.ID]bool{m.Waiting, young, all} {
		for _, lostChunks := range []bool{false, true} {
			if v := a.resolve(waiting, lostChunks, m.Digest); v.Proven {
				return v
			}
		}
	}
	most = a.resolve(m.Waiting, true, m.Digest)
	a.eachGap(most, func(g gap, older *Value) {
		if older == nil {
			most.Gaps = append(most.Gaps, Gap{Beside: g.beside})
		} else {
			most.Gaps = append(most.Gaps, Gap{older.Path, g.beside, older.Visible})
		}
	})
	return most
}

// resolve returns the view if these writes waited. lostChunks is whether values that lack chunks were shown; otherwise they were
// still on their way.
func (a *Audit) resolve(waiting map[record.ID]bool, lostChunks bool, want [32]byte) View {
	out := View{Waiting: waiting}
	var digest [32]byte
	for i := range a.values {
		v := &a.values[i]
		decided := len(out.Values) > 0 && out.Values[len(out.Values)-1].Path == v.Path
		if decided || !v.noted && (waiting[v.write.id] || v.Damaged && !lostChunks) {
			continue
		}
		out.Values = append(out.Values, v)
		if v.Visible {
			out.Visible++
			digest = schema.AddDigest(digest, schema.DigestTerm(v.Path, v.Version(), v.entry))
		}
	}
	out.Proven = digest == want
	return out
}

// eachGap calls fn once for each gap above what its path shows in a view, which may be nil.
func (a *Audit) eachGap(in View, fn func(g gap, shown *Value)) {
	shown := make(map[record.Tag]*Value, len(in.Values))
	for _, v := range in.Values {
		shown[a.network.PathKey(v.Path)] = v
	}
	seen := make(map[record.Version]bool) // a write can stand in several blocks
	for _, g := range a.gaps {
		v, version := shown[g.tags[len(g.tags)-1]], g.write.version(g.index)
		if !seen[version] && (v == nil || v.Version().Compare(version) < 0) {
			seen[version] = true
			fn(g, v)
		}
	}
}
