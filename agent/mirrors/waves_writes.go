package mirrors

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// A refusal names writes, and one write may reach several mirrors of a host: a site and its key. Each gate asks only about its own paths,
// so two things keep such a write whole. A host that is asked also answers for its other mirrors that have a part of the write. And the
// gates of a waiting host hold a write for as long as one of them does.

// claimKept is how long a claim counts without being repeated. The mirror may have been removed, or its service stopped.
const claimKept = time.Minute

// claim is what one gate holds back by its own decision.
type claim struct {
	writes map[record.ID]bool
	ready  bool   // its waves would let them through
	held   string // why it will not, without names of files; empty: it waits or is ready
	at     time.Time
}

// claims has those of all gates of a host. It is safe for concurrent use.
type claims struct {
	mu     sync.Mutex
	byGate map[string]claim
}

func writesOf(change []mirror.Planned) map[record.ID]bool {
	writes := map[record.ID]bool{}
	for _, p := range change {
		if !p.Version.IsZero() {
			writes[p.Version.Write] = true
		}
	}
	return writes
}

// skippedBy returns the versions that a change has replaced before the mirror had them. Their writes are still incomplete on this host: if
// a stopped site is replaced by another typo, its key must go on waiting. Values with a TTL are left out, for most of them are renewals.
func (w *waves) skippedBy(change []mirror.Planned) (skipped []mirror.Planned, err error) {
	snap, err := w.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	for _, p := range change {
		history, _ := snap.History(p.Path, false) // a damaged history must not hold the change
		for _, item := range history {
			between := item.Version.Compare(p.Had) > 0 && item.Version.Compare(p.Version) < 0
			if between && item.Expires.IsZero() {
				skipped = append(skipped, mirror.Planned{Path: p.Path, Version: item.Version, Had: p.Had})
			}
		}
	}
	return skipped, nil
}

// skipsOf returns what skippedBy has found for a change; false if the gate has another one.
func (g *waveGate) skipsOf(change string) (skips []mirror.Planned, known bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.skips, change == g.change
}

// set replaces the claim of a gate. One without writes is none.
func (all *claims) set(gate string, c claim) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byGate == nil {
		all.byGate = map[string]claim{}
	}
	c.at = time.Now()
	all.byGate[gate] = c
	maps.DeleteFunc(all.byGate, func(_ string, c claim) bool { return len(c.writes) == 0 || time.Since(c.at) > claimKept })
}

// blocking returns the claim of another gate that keeps a gate from taking its change, and a write of that change by which they are
// linked. Gates are also linked through third ones. A claim that is held comes before one that waits.
func (all *claims) blocking(gate string) (blocks claim, by record.ID, found bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	rest, linked := maps.Clone(all.byGate), map[record.ID]record.ID{} // write -> the gate's own write that leads to it
	for write := range rest[gate].writes {
		linked[write] = write
	}
	mirrorOf := func(name string) string { dir, _, _ := strings.Cut(name, "\x00"); return dir }
	maps.DeleteFunc(rest, func(name string, _ claim) bool { return mirrorOf(name) == mirrorOf(gate) }) // a mirror splits no write itself
	for grown := true; grown; {
		grown = false
		for name, other := range rest {
			own, shares := other.linkIn(linked)
			if !shares {
				continue
			}
			delete(rest, name)
			grown = true
			for write := range other.writes {
				if _, known := linked[write]; !known {
					linked[write] = own
				}
			}
			if !other.ready && blocks.held == "" {
				blocks, by, found = other, own, true
			}
		}
	}
	return blocks, by, found
}

func (c claim) linkIn(linked map[record.ID]record.ID) (own record.ID, shares bool) {
	for write := range c.writes {
		if own, shares = linked[write]; shares {
			break
		}
	}
	return own, shares
}

// refusalSuffix makes the name of the claim on what a mirror has refused itself.
const refusalSuffix = "\x00refused"

// claimRefused has the other gates of the host hold the writes that this mirror has refused.
func (g *waveGate) claimRefused(refused []mirror.Planned, refuses bool) {
	if !refuses {
		refused = nil
	}
	g.claims.set(g.dir+refusalSuffix, claim{writes: writesOf(refused), held: "another mirror of this host has refused a part of the write"})
}

// withOtherGates returns the decision about a change, given the gate's own and its verdict. The first host waits for no other gate that
// only waits: the turns of both may depend on this one. Lacks has the change, and the versions that it skips.
func (g *waveGate) withOtherGates(own decision, v wave.Verdict, lacks []mirror.Planned) decision {
	mine := claim{writes: writesOf(lacks), ready: v.Take}
	if v.Held {
		mine.held = own.brief
	}
	g.claims.set(g.dir, mine)
	other, by, blocked := g.claims.blocking(g.dir)
	switch {
	case !blocked, v.Held:
		return own
	case other.held != "":
		own.brief = other.held
		own.Turn = mirror.Turn{Held: true, Why: other.held, Culprit: pathOfWrite(lacks, by)}
	case v.Take && v.Step > 1:
		own.brief = "another mirror of this host waits with a part of the write"
		own.Turn = mirror.Turn{Why: own.brief}
	}
	return own
}

func pathOfWrite(change []mirror.Planned, write record.ID) string {
	i := slices.IndexFunc(change, func(p mirror.Planned) bool { return p.Version.Write == write })
	if i < 0 {
		return ""
	}
	return change[i].Path
}

// otherParts returns the versions with which the writes of a question have reached mirrors that have none of its paths, the newest first.
// It leaves out mirrors that failed before: nothing tells whether the asking host runs what they fail with.
func otherParts(change []mirror.Planned, mirrors []state, gates []gateState) (parts []mirror.Planned) {
	writes, versions := writesOf(change), map[string]record.Version{}
	for i, g := range gates {
		if g.FailsAt != "" || slices.ContainsFunc(mirrors[i].files, func(f fileState) bool { return f.mirrored }) {
			continue
		}
		for _, lane := range []*gateState{&g, g.aside} {
			for path, text := range lane.tried {
				versions[path], _ = optionalVersion(text) // if it is damaged, it matches nothing
			}
			maps.Copy(versions, lane.queued)
		}
	}
	for path, v := range versions {
		if writes[v.Write] {
			parts = append(parts, mirror.Planned{Path: path, Version: v})
		}
	}
	sortNewestFirst(parts)
	return remembered(parts)
}

// withOtherParts returns the answer about a change, given the answer about the other parts of its writes.
func withOtherParts(own wave.Answer, change []mirror.Planned, other wave.Answer, parts []mirror.Planned) wave.Answer {
	ownPath := func(path string) string { // the asking host may not read the other one
		i := slices.IndexFunc(parts, func(p mirror.Planned) bool { return p.Path == path })
		return pathOfWrite(change, parts[max(i, 0)].Version.Write)
	}
	switch {
	case own.Kind == wave.Refused:
	case other.Kind == wave.Refused:
		other.Path, other.Partial = ownPath(other.Path), own.Partial
		return other
	case own.Kind == wave.Healthy && other.Obstacle.Refused:
		other.Obstacle.Path, other.Partial = ownPath(other.Obstacle.Path), own.Partial
		return other
	case own.Kind == wave.Healthy && (other.Kind == wave.Tries || other.Kind == wave.Waits):
		return wave.Answer{Kind: wave.Tries, Partial: own.Partial}
	}
	return own
}
