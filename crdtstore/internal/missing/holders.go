package missing

import (
	"maps"
	"slices"

	"syncagent/acl"
	"syncagent/internal/record"
)

// Blocks spread over any connected network, but a value passes only between hosts that may read it. If no connected member brings a
// value, the network has to reach out to one that may hold it.

const (
	overdueAfter = 1000   // milliseconds in which a value may still come unasked
	hurryFor     = 5000   // milliseconds after a start in which none does: it was written while this host was off, and a boot waits for it
	chunksFlow   = 3000   // milliseconds after a chunk in which the next one is expected
	answerWithin = 10_000 // milliseconds that a connected holder has to answer, before others are named

	overdueAtOnce = 32  // wants whose holders are worked out in one call: each takes a look at every member
	newestFirst   = 100 // wants that are looked at in every call, however many older ones there are
)

// Start says when the agent has started. It is called before the list is shared.
func (l *List) Start(now int64) { l.hurriesUntil = now + hurryFor }

// EntryHolders returns the members that are not connected and may hold an entry that is overdue. It looks at a bounded number
// of wants, and the next call continues there.
func (l *List) EntryHolders(self record.PublicKey, connected func(record.PublicKey) bool, p *acl.Policy, now int64) record.Holders {
	return holders(l.overdue(&l.small, now), self, connected, p, now)
}

// ChunkHolders is EntryHolders for chunks.
func (l *List) ChunkHolders(self record.PublicKey, connected func(record.PublicKey) bool, p *acl.Policy, now int64) record.Holders {
	return holders(l.overdue(&l.large, now), self, connected, p, now)
}

// overdue returns copies of some wants that have waited for a while. Those of one author in one folder mostly have the same holders,
// so it takes one of them, and another one the next time.
func (l *List) overdue(q *queue, now int64) (sample []want) {
	l.mu.Lock()
	defer l.mu.Unlock()
	take := func(o *want, most int) {
		mayComeUnasked := now-o.Since < overdueAfter && now >= l.hurriesUntil
		if len(sample) >= most || o.gone || o.abandoned || mayComeUnasked || now-o.came < chunksFlow || l.coming[o.Version.Write] > now {
			return
		}
		if !slices.ContainsFunc(sample, o.isLike) {
			taken := *o
			taken.refused = maps.Clone(o.refused)
			sample = append(sample, taken)
		}
	}
	count := min(len(q.all), looksAtOnce)
	for i := range count {
		take(q.all[(q.sought+i)%len(q.all)], overdueAtOnce/2)
	}
	q.sought = (q.sought + count + 1) % max(len(q.all), 1)
	for _, o := range slices.Backward(q.all[max(0, len(q.all)-newestFirst):]) {
		take(o, overdueAtOnce)
	}
	return sample
}

// isLike reports whether two wants have the same author and folder, and were both given up or both not.
func (o *want) isLike(other want) bool {
	folder := func(tags []record.Tag) []record.Tag { return tags[:max(0, len(tags)-1)] }
	return o.Author == other.Author && o.lost == other.lost && slices.Equal(folder(o.Tags), folder(other.Tags))
}

// holders names each member once, in the first list that any of the wants puts it into.
func holders(overdue []want, self record.PublicKey, connected func(record.PublicKey) bool, p *acl.Policy, now int64) (h record.Holders) {
	if len(overdue) == 0 {
		return h
	}
	var near, far []record.PublicKey
	for _, k := range p.Members() {
		switch {
		case k == self:
		case connected(k):
			near = append(near, k)
		default:
			far = append(far, k)
		}
	}
	overdue = slices.DeleteFunc(overdue, func(o want) bool { return o.expectedOf(near, p, now) })
	for _, k := range far {
		var author, reader, other bool
		for _, o := range overdue {
			r := o.refused[k]
			if r.until > now || r.lacks && o.lost {
				continue
			}
			author = author || k == o.Author
			reader = reader || p.MayRead(k, o.Tags)
			other = other || !r.lacks && !o.lost && o.firstAsked != 0 && now-o.firstAsked > askAnybody
		}
		switch {
		case author:
			h.Authors = append(h.Authors, k)
		case reader:
			h.Readers = append(h.Readers, k)
		case other:
			h.Others = append(h.Others, k)
		}
	}
	return h
}

// expectedOf reports whether one of the connected members is likely to bring a want: it may hold it, and has not refused yet.
func (o *want) expectedOf(connected []record.PublicKey, p *acl.Policy, now int64) bool {
	if o.firstAsked != 0 && now-o.firstAsked > answerWithin {
		return false
	}
	return o.hasHolderAmong(connected, p)
}

func (o *want) hasHolderAmong(connected []record.PublicKey, p *acl.Policy) bool {
	return slices.ContainsFunc(connected, func(k record.PublicKey) bool {
		return o.refused[k].times == 0 && (k == o.Author || p.MayRead(k, o.Tags))
	})
}
