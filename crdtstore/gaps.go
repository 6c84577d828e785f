package crdtstore

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Gaps is what a list of this agent lacks, compared with a host that has all rights, all history and every value whose write is known
// here. It has no names: blocks carry only hashes of paths. The zero value means that the list is complete.
type Gaps struct {
	NotReadable int64 // paths that this agent may not read; some of them may be deleted
	NotArrived  int64 // paths that show no value, and whose newest version has not arrived
	Outdated    int64 // paths that show an older value, because their newest version has not arrived
	HistoryGone bool  // paths that were deleted since GapQuery.Since may be forgotten
	Lost        int64 // paths whose newest version was given up, and has a retired author; the list counts as complete without it
	NotSynced   bool  // the agent is new, so any path may be missing. NotArrived is then at least 1
}

// GapQuery describes a list.
type GapQuery struct {
	Prefixes []string // the list has the paths at and below one of them
	Except   []string // but not those at and below one of these. One that ends in a slash stands only for the paths below it
	Exact    bool     // it has only the prefixes themselves
	Deletes  bool     // it has deleted paths
	// Since is for a list of changes, with their deletes: only paths that were written later count. It is zero for other lists.
	Since time.Time
	// OnlyReadable leaves out the paths that this agent may not read. Finding those takes a pass over all slots.
	OnlyReadable bool
}

// fewPaths is up to how many paths are looked up one by one. For more, a pass over all slots is faster.
const fewPaths = 10_000

// Gaps says whether a list is complete. That costs nothing if the agent may read the prefixes and waits for no value. Otherwise it may
// take a pass over all slots, which ends with ctx.
func (n *Snapshot) Gaps(ctx context.Context, q GapQuery) (Gaps, error) {
	if n.unsynced {
		return n.gapsOfNewAgent(q)
	}
	c, err := n.countGaps(ctx, q)
	return c.gaps, err
}

// maxWithoutRoom bounds the result of WithoutRoom.
const maxWithoutRoom = 1000

// WithoutRoom names up to 1,000 of the paths in Gaps.NotArrived while the disk is too full for large values. Their entries are here,
// so they can be deleted, which waiting would never achieve.
func (n *Snapshot) WithoutRoom(ctx context.Context, q GapQuery) ([]string, error) {
	if n.unsynced || n.s.loop.CheckRoom() == nil {
		return nil, nil
	}
	c, err := n.countGaps(ctx, q)
	return c.named, err
}

func (n *Snapshot) countGaps(ctx context.Context, q GapQuery) (*gapCounter, error) {
	c := &gapCounter{n: n, query: q, tags: map[record.Tag]bool{}, except: map[record.Tag]bool{}, reserved: n.s.network.PathKey("/.sys")}
	c.rules = n.lookupRules(&c.failed)
	c.gaps.HistoryGone = !q.Since.IsZero() && n.compactedSince(q.Since).forgotDeletes(n.s.loop.Deletes)
	for _, prefix := range q.Prefixes {
		if prefix == "/" {
			c.everything = true
		} else {
			c.tags[n.s.network.PathKey(prefix)] = true
		}
	}
	for _, prefix := range q.Except {
		path, onlyBelow := strings.CutSuffix(prefix, "/")
		tag := n.s.network.PathKey(path)
		c.except[tag] = c.except[tag] || !onlyBelow
	}
	paths, few, err := n.pathsInDoubt(q)
	if err != nil {
		return c, err
	}
	if !few {
		err = c.scan(ctx, nil)
	}
	for i := 0; i < len(paths) && err == nil; i++ {
		err = c.scan(ctx, paths[i][:])
	}
	return c, err
}

// pathsInDoubt returns the paths that may be gaps of a list, each once. It returns false if they are many, or cannot be named.
func (n *Snapshot) pathsInDoubt(q GapQuery) (paths []record.Tag, few bool, err error) {
	hides := slices.ContainsFunc(q.Prefixes, func(prefix string) bool { return !n.policy.MayReadPath(n.s.self, prefix) })
	hides = hides && !q.OnlyReadable
	switch {
	case n.settled && !n.judge && !hides:
		return nil, true, nil
	case q.Exact:
		for _, path := range q.Prefixes {
			paths = append(paths, n.s.network.PathKey(path))
		}
	case n.judge || hides:
		return nil, false, nil
	default:
		paths, few, err = n.awaitedPaths()
		if err != nil || !few {
			return nil, false, err
		}
	}
	slices.SortFunc(paths, func(a, b record.Tag) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(paths), true, nil
}

// awaitedPaths returns the paths of the writes that wait, and those of which a value is wanted, as after a right was granted.
func (n *Snapshot) awaitedPaths() (paths []record.Tag, few bool, err error) {
	paths, few = n.s.loop.Wants.Paths(fewPaths)
	if !few {
		return nil, false, nil
	}
	err = n.view.Scan([]byte{schema.UnreadyPrefix}, nil, false, func(k, value []byte) (bool, error) {
		w, err := missing.DecodeWrite(record.ID(k[1:]), value)
		if err != nil {
			return false, err
		}
		paths = append(paths, w.Paths...)
		return len(paths) <= fewPaths, nil
	})
	// The wants are those of now. If none is left, the snapshot may lack values that have come since.
	return paths, len(paths) > 0 && len(paths) <= fewPaths, err
}

// gapCounter counts the gaps of one list.
type gapCounter struct {
	n          *Snapshot
	query      GapQuery
	tags       map[record.Tag]bool // of the prefixes
	except     map[record.Tag]bool // of the exceptions; false: the path itself is none
	everything bool                // one of them is the root
	reserved   record.Tag          // of the prefix that the root does not cover
	rules      *view.Rules
	failed     error // of rules
	gaps       Gaps
	named      []string // see WithoutRoom
}

// scan counts the gaps among the paths whose keys begin with some bytes.
func (c *gapCounter) scan(ctx context.Context, paths []byte) error {
	var decided, lost record.Tag
	return c.n.scanSlots(paths, nil, true, func(_ []byte, s *view.Slot) (more bool, err error) {
		if s.PathKey() == decided || !c.covers(s.Tags) { // the highest slot of a path comes first
			return true, ctx.Err()
		}
		if s.PathKey() != lost && c.n.lost(s) {
			lost = s.PathKey()
			c.gaps.Lost++
		}
		if !c.rules.Decides(s) {
			return true, ctx.Err()
		}
		decided = s.PathKey()
		if err := c.add(s); err != nil {
			return false, err
		}
		return paths == nil, c.failed
	})
}

func (c *gapCounter) covers(tags []record.Tag) bool {
	for i, tag := range tags {
		itself, excepted := c.except[tag]
		if itself || excepted && i < len(tags)-1 {
			return false
		}
	}
	if c.query.Exact {
		return c.tags[tags[len(tags)-1]]
	}
	if c.everything && tags[0] != c.reserved {
		return true
	}
	return slices.ContainsFunc(tags, func(t record.Tag) bool { return c.tags[t] })
}

// add counts a path by the slot that decides it.
func (c *gapCounter) add(latest *view.Slot) error {
	changes := !c.query.Since.IsZero()
	if changes && latest.Version.HLC.Milli() <= c.query.Since.UnixMilli() {
		return nil
	}
	switch c.rules.WhyNotShown(latest) {
	case NotReadable:
		if c.query.OnlyReadable {
			return nil
		}
		ended, err := c.n.ended(latest)
		if !ended || changes || c.query.Deletes {
			c.gaps.NotReadable++
		}
		return err
	case NotArrived:
		return c.addAwaited(latest)
	}
	return nil
}

func (c *gapCounter) addAwaited(latest *view.Slot) error {
	shown, err := c.n.next(latest.PathKey())
	ended := shown == nil
	if err == nil && !ended {
		ended, err = c.n.ended(shown)
	}
	if ended {
		c.gaps.NotArrived++
		c.name(latest)
	} else {
		c.gaps.Outdated++
	}
	return err
}

// name notes the path of a slot, if its entry can be read.
func (c *gapCounter) name(s *view.Slot) {
	if !s.Has() || len(c.named) >= maxWithoutRoom {
		return
	}
	err := s.Load(c.n.read)
	if err == nil && s.Known {
		c.named = append(c.named, strings.Clone(s.Path))
	}
}
