package crdtstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// This file lists the versions of which this host may have the last copy, with the members to ask about each. Holding is the answer
// that such a member gives.

// Copy is a version whose entry this host has.
type Copy struct {
	record.Want
	Path   string // empty if it is not known or withdrawn
	Live   bool   // it is the present value of its path, and not a delete, an expired value or a replaced version
	Delete bool   // only Copies sets it
	Own    int    // number of versions of the path, this one or older, that this host made or relayed and still has
	// Holders are the other members that may keep it: the readers of its path and, unless it is withdrawn, its author.
	// Copies with the same rules and author share this slice.
	Holders []record.PublicKey
}

// rememberedDeletes is how long every agent remembers a delete, whatever its settings. Others may have forgotten an older one.
const rememberedDeletes = 30 * 24 * time.Hour

// Copies calls fn for the newest version that this host has of each path, whoever wrote it, and for later ones that are not due yet.
// It leaves out the old deletes of other hosts. It reads all slots, and ends with ctx or with an error of fn.
func (s *Store) Copies(ctx context.Context, fn func(Copy) error) error {
	n, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer n.Close()
	rules, readers := n.rules(), newOtherReaders(n.policy, s.self)
	return n.eachPath(ctx, func(slots []*view.Slot) error {
		winner := winnerOf(slots, rules)
		for i, sl := range slots {
			intact, err := n.intactCopy(sl)
			if err != nil {
				return err
			}
			if !intact {
				continue
			}
			due := rules.Due(sl.Version)
			c := Copy{Want: wantOf(sl), Path: sl.Path, Holders: readers.of(sl.Tags).hosts}
			if sl.Author != s.self && n.policy.Member(sl.Author) {
				c.Holders = readers.of(sl.Tags).and(sl.Author)
			}
			c.Live = sl.Visible(n.now) && (sl == winner || !due)
			c.Delete = sl.Kind == record.KindDelete
			if due {
				c.Own = countOwn(slots[i:], rules)
			}
			forgettable := !sl.Own && !sl.Visible(n.now) && n.now-sl.Version.HLC.Milli() > rememberedDeletes.Milliseconds()
			if !forgettable {
				err = fn(c)
			}
			if err != nil || due {
				return err
			}
		}
		return nil
	})
}

func wantOf(s *view.Slot) record.Want {
	return record.Want{PathKey: s.PathKey(), Version: s.Version, Entry: s.Entry}
}

func countOwn(slots []*view.Slot, r *view.Rules) (count int) {
	for _, s := range slots {
		if s.Own && s.Holds() && r.Allowed(s) {
			count++
		}
	}
	return count
}

// intactCopy reports whether a slot counts, and this host could send its entry to others. If so, the slot is loaded.
func (n *Snapshot) intactCopy(s *view.Slot) (bool, error) {
	if !s.Intact() || s.Covered() || !n.policy.Allowed(s.Author, s.Tags, s.Version) {
		return false, nil
	}
	err := s.Load(n.read)
	if errors.Is(err, ErrCorrupt) {
		return false, nil
	}
	return err == nil && (s.Over(n.now) || n.s.chunks.Has(s.PathKey(), s.Chunks...)), err
}

// LastCopies calls fn for the values of the last writes that this host made or relayed. It ends after so many writes, or after the
// write with which it has so many values. Live is not set.
func (s *Store) LastCopies(ctx context.Context, writes, values int, fn func(Copy) error) error {
	readers := newOtherReaders(s.Policy(), s.self)
	var failed error
	err := s.OwnWrites(ctx, func(items []Item) bool {
		for _, i := range items {
			tags := s.network.Tags(i.Path)
			want := record.Want{PathKey: tags[len(tags)-1], Version: i.Version, Entry: i.Entry}
			failed = fn(Copy{Want: want, Path: i.Path, Own: 1, Holders: readers.of(tags).hosts})
			if failed != nil {
				return false
			}
		}
		writes, values = writes-1, values-len(items)
		return writes > 0 && values > 0
	})
	return errors.Join(err, failed)
}

// Withdrawn calls fn for the values that this host may no longer read, and keeps hidden until a reader has them. Stats counts their
// paths. It ends with ctx, or with an error of fn.
func (s *Store) Withdrawn(ctx context.Context, fn func(Copy) error) error {
	n, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer n.Close()
	var failed error
	rules, readers := n.viewRules(&failed), newOtherReaders(n.policy, s.self)
	return n.view.Scan([]byte{schema.WithdrawnPrefix}, nil, false, func(key, _ []byte) (bool, error) {
		var path record.Tag
		copy(path[:], key[1:])
		slots, err := n.slots(path)
		if err != nil {
			return false, err
		}
		withdrawn := view.Resolve(slots, rules).Withdrawn
		if len(withdrawn) == 0 && !n.judge { // a rebuild has lost the entry
			s.loop.Wants.LookAgain(missing.Look{Path: path})
			s.loop.Wake()
		}
		for _, sl := range withdrawn {
			if err := fn(Copy{Want: wantOf(sl), Holders: readers.of(sl.Tags).hosts}); err != nil {
				return false, err
			}
		}
		return true, errors.Join(failed, ctx.Err())
	})
}

// EraseWithdrawn erases withdrawn values that a reader has confirmed. It skips those that this host may read again.
func (s *Store) EraseWithdrawn(ctx context.Context, confirmed []record.Want) error {
	for part := range slices.Chunk(confirmed, apply.EraseAtOnce) {
		if err := s.loop.RunTask(ctx, func(t *apply.Turn) error { return t.EraseWithdrawn(part) }); err != nil {
			return err
		}
	}
	return nil
}

// otherReaders finds the members other than this host that may read a path, once for all paths that have the same rules.
type otherReaders struct {
	policy *acl.Policy
	others []record.PublicKey
	known  map[string]*hostList // by the prefix of the closest rule
}

func newOtherReaders(p *acl.Policy, self record.PublicKey) otherReaders {
	others := slices.DeleteFunc(p.Members(), func(k record.PublicKey) bool { return k == self })
	return otherReaders{policy: p, others: others, known: map[string]*hostList{}}
}

func (r otherReaders) of(tags []record.Tag) *hostList {
	rule := r.policy.ClosestRule(tags)
	if r.known[rule] == nil {
		mayNot := func(k record.PublicKey) bool { return !r.policy.MayRead(k, tags) }
		r.known[rule] = &hostList{hosts: slices.DeleteFunc(slices.Clone(r.others), mayNot)}
	}
	return r.known[rule]
}

// hostList is a list of hosts that many values share.
type hostList struct {
	hosts    []record.PublicKey
	byAuthor map[record.PublicKey][]record.PublicKey // the results of and
}

// and returns the hosts and an author. All calls with one author return the same slice.
func (l *hostList) and(author record.PublicKey) []record.PublicKey {
	if l.byAuthor == nil {
		l.byAuthor = map[record.PublicKey][]record.PublicKey{}
	}
	if l.byAuthor[author] == nil {
		l.byAuthor[author] = l.hosts
		if !slices.Contains(l.hosts, author) {
			l.byAuthor[author] = append(slices.Clone(l.hosts), author)
		}
	}
	return l.byAuthor[author]
}
