package crdtstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// Coverage is what a backup does not cover. Its maker knows such paths only by their tags: it has the blocks, but not the entries.
// A nil Coverage, as in backups of earlier releases, knows of no gap.
type Coverage struct {
	// Narrow is set if the maker could not read everything. Only then are the next three fields set.
	Narrow   bool     `json:"narrow,omitempty"`
	Prefixes []string `json:"prefixes,omitempty"` // that it could read, ascending; none covers another
	// Withheld counts the paths that it could not read, below "/" and below every other prefix above one of Prefixes.
	Withheld    map[string]int64 `json:"withheld,omitempty"`
	FullReaders []string         `json:"full_readers,omitempty"` // some hosts that could read everything

	Lacking     int64    `json:"lacking,omitempty"`      // paths that it could read, and whose newest version had not arrived
	LackingSome []string `json:"lacking_some,omitempty"` // some of them, whose names it knew
	LackingTags []byte   `json:"lacking_tags,omitempty"` // the tags of all of them; empty if they are too many
	// LackingAuthors names some of those who wrote them.
	LackingAuthors []string `json:"lacking_authors,omitempty"`

	// Lost counts the paths whose newest version it had given up, and whose author was retired. They count as covered.
	Lost        int64 `json:"lost,omitempty"`
	LostWritten int64 `json:"lost_written,omitempty"` // when the newest of these versions was written, Unix milliseconds
}

const (
	maxLackingTags = 20_000 // in the head: 420 KiB
	maxFullReaders = 5
)

// Withholds reports whether the maker's rights may have kept values at or below a prefix out of the backup.
func (c *Coverage) Withholds(prefix string) bool {
	if c == nil || !c.Narrow || record.AnyCovers(c.Prefixes, prefix) {
		return false
	}
	count, counted := c.Withheld[prefix]
	return !counted || count > 0
}

// Lacks reports whether values at or below a prefix may not have arrived at the maker.
func (c *Coverage) Lacks(network record.NetworkID, prefix string) bool {
	switch {
	case c == nil || c.Lacking == 0:
		return false
	case prefix == "/" || len(c.LackingTags) == 0:
		return true
	}
	want := network.TagOf(prefix)
	for tag := range slices.Chunk(c.LackingTags, len(want)) {
		if bytes.Equal(tag, want[:]) {
			return true
		}
	}
	return false
}

// awaited has the newest version of each path that does not show it yet, by the key of the path.
type awaited map[record.Tag]record.Version

// coveredSnapshot returns the state to back up, and what it does not cover. Blocks travel ahead of their values, so in a busy network
// something is always on its way. It waits for what is awaited now, and does not count what is written meanwhile.
func (s *Store) coveredSnapshot(ctx context.Context, reader record.PublicKey) (*Snapshot, *Coverage, error) {
	var atFirst awaited
	for {
		n, err := s.judgedSnapshot(ctx)
		if err != nil {
			return nil, nil, err
		}
		c, late, err := n.coverage(reader, atFirst)
		if err != nil {
			n.Close()
			return nil, nil, err
		}
		if len(late) == 0 || atFirst != nil || s.options.BackupWait == 0 {
			return n, c, nil
		}
		n.Close()
		atFirst = late
		s.awaitArrival(ctx, maps.Clone(late))
	}
}

// awaitArrival returns when the versions are here or given up, or when none has come for Options.BackupWait.
func (s *Store) awaitArrival(ctx context.Context, late awaited) {
	for moved := time.Now(); len(late) > 0 && time.Since(moved) < s.options.BackupWait; {
		if !pause.For(ctx, 100*time.Millisecond) {
			return
		}
		before := len(late)
		maps.DeleteFunc(late, func(path record.Tag, v record.Version) bool { return !s.loop.Wants.Awaits(path, v) })
		if len(late) < before {
			moved = time.Now()
		}
	}
}

// coverage reads all slots, and returns what a backup for reader does not cover. If only is not nil, just its paths can be lacking: those
// that show neither the version in it nor a newer one.
func (n *Snapshot) coverage(reader record.PublicKey, only awaited) (*Coverage, awaited, error) {
	scan := newCoverageScan(n, reader, only)
	err := n.view.Scan([]byte{'u'}, nil, false, func(k, _ []byte) (bool, error) {
		scan.unready[record.ID(k[1:])] = true
		return true, nil
	})
	if err == nil {
		err = n.scanSlots(nil, nil, true, scan.add)
	}
	if err != nil {
		return nil, nil, err
	}
	return scan.result()
}

// coverageScan gets all slots, path by path and the newest first.
type coverageScan struct {
	n       *Snapshot
	rules   *view.Rules
	reader  record.PublicKey
	only    awaited
	unready map[record.ID]bool
	sys     record.Tag
	above   map[record.Tag]string // the keys of out.Withheld, except "/"

	decided  record.Tag // the last path whose other slots do not matter
	lastLost record.Tag // the last path in out.Lost
	out      Coverage
	late     awaited
	tags     map[record.Tag]bool // of the late paths
}

func newCoverageScan(n *Snapshot, reader record.PublicKey, only awaited) *coverageScan {
	c := &coverageScan{
		n: n, rules: n.rules(), reader: reader, only: only, unready: map[record.ID]bool{}, sys: n.s.network.TagOf("/.sys"),
		above: map[record.Tag]string{}, late: awaited{}, tags: map[record.Tag]bool{},
	}
	reads := func(path string) bool {
		return n.policy.MayReadPath(reader, path) && n.policy.MayReadPath(n.s.self, path)
	}
	if reads("/") {
		return c
	}
	c.out = Coverage{Narrow: true, Withheld: map[string]int64{"/": 0}, FullReaders: fullReaders(n.policy)}
	for _, prefix := range slices.Sorted(n.policy.Prefixes()) {
		above := slices.Collect(record.Prefixes(prefix))
		above = above[1 : len(above)-1]
		if record.Reserved(prefix) || !reads(prefix) || slices.ContainsFunc(above, reads) {
			continue
		}
		c.out.Prefixes = append(c.out.Prefixes, prefix)
		for _, p := range above {
			c.out.Withheld[p], c.above[n.s.network.TagOf(p)] = 0, p
		}
	}
	return c
}

// fullReaders returns the names of some members that may read everything.
func fullReaders(p *acl.Policy) (names []string) {
	for _, member := range p.Members() {
		if p.MayReadPath(member, "/") {
			names = append(names, p.Alias(member))
		}
	}
	slices.Sort(names)
	return names[:min(len(names), maxFullReaders)]
}

func (c *coverageScan) add(_ []byte, s *view.Slot) (more bool, err error) {
	path := s.PathKey()
	if path == c.decided || s.Tags[0] == c.sys || s.State == view.Void || !c.rules.Due(s.Version) || !c.rules.Allowed(s) {
		return true, nil
	}
	reads := c.rules.Reads(s) && c.n.policy.MayRead(c.reader, s.Tags)
	if !reads || s.Lacking { // the entry says whether it is a delete, or has expired
		if err := s.Load(c.n.read); err != nil && !errors.Is(err, ErrCorrupt) {
			return false, err
		}
	}
	switch {
	case !reads:
		c.withheld(s)
	case c.rules.Holds(s) && !c.unready[s.Version.Write]: // it is shown
	case c.n.lost(s):
		c.lost(s)
		return true, nil // an older slot decides
	case c.only == nil:
		c.lacking(s)
	default:
		first, wasLate := c.only[path]
		if wasLate && s.Version.Compare(first) > 0 {
			return true, nil // written meanwhile: an older slot decides
		}
		if wasLate {
			c.lacking(s)
		}
	}
	c.decided = path
	return true, nil
}

func (c *coverageScan) withheld(s *view.Slot) {
	knownGone := s.Known && !s.Visible(c.rules.Now)
	if knownGone || !c.out.Narrow {
		return
	}
	c.out.Withheld["/"]++
	for _, tag := range s.Tags {
		if prefix, ok := c.above[tag]; ok {
			c.out.Withheld[prefix]++
		}
	}
}

func (c *coverageScan) lost(s *view.Slot) {
	if s.PathKey() == c.lastLost {
		return
	}
	c.lastLost = s.PathKey()
	c.out.Lost++
	c.out.LostWritten = max(c.out.LostWritten, s.Version.HLC.Milli())
}

func (c *coverageScan) lacking(s *view.Slot) {
	c.late[s.PathKey()] = s.Version
	author := cmp.Or(c.n.policy.Alias(s.Author), s.Author.String())
	if len(c.out.LackingAuthors) < namedInError && !slices.Contains(c.out.LackingAuthors, author) {
		c.out.LackingAuthors = append(c.out.LackingAuthors, author)
	}
	if len(c.tags) > maxLackingTags {
		return
	}
	for _, tag := range s.Tags {
		c.tags[tag] = true
	}
}

func (c *coverageScan) result() (*Coverage, awaited, error) {
	c.out.Lacking = int64(len(c.late))
	if len(c.late) == 0 {
		return &c.out, nil, nil
	}
	if len(c.tags) <= maxLackingTags {
		for _, tag := range slices.SortedFunc(maps.Keys(c.tags), func(a, b record.Tag) int { return bytes.Compare(a[:], b[:]) }) {
			c.out.LackingTags = append(c.out.LackingTags, tag[:]...)
		}
	}
	err := c.n.rows("/", func(path string, _ schema.Shown) error { // only a path that shows an older version has a name here
		if _, late := c.late[c.n.s.network.PathKey(path)]; late && len(c.out.LackingSome) < namedInError {
			c.out.LackingSome = append(c.out.LackingSome, path)
		}
		return nil
	})
	return &c.out, c.late, err
}
