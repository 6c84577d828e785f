// Package missing tracks the values that this agent may read but does not have. List holds their slots: the entry or a chunk has
// not arrived, or a chunk was lost. Writes holds the writes that wait for such a slot.
//
// The List is not stored. Each start rebuilds it from the slots, the chunk files and the policy. The store then reports every change
// to it, and gets from it the requests to send to members. holders.go says whom else to ask, giveup.go when a wait ends, and
// begun.go which version of a large value is fetched.
//
// All methods of List are safe for concurrent use. They hold its lock, for which the apply loop waits: so each looks at a
// bounded number of slots. One goroutine uses Writes.
//
// A value is given up when every other member has answered that it lacks it. If the write is seven days old, one such answer is
// enough, or seven days without any. The path is reported once, and the value no longer counts as missing. It is still asked for,
// so giving up too early loses nothing.
//
// A version is not shown before all its chunks are there, but stays shown if one is lost later (G4). A write of which a chunk has
// come is finished before a newer one: otherwise a value that changes faster than the line can carry it would never arrive.
package missing

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"syncagent/acl"
	"syncagent/crdtstore/chunks"
	"syncagent/internal/record"
)

// Slot is a slot whose entry is not here or, if it has Chunks, whose entry is here and some of these chunks are not.
type Slot struct {
	record.Want
	Tags   []record.Tag
	Author record.PublicKey
	Chunks []record.ID
	Path   string // empty if no entry has told it
	Since  int64  // agent time from which it is missing, Unix milliseconds
}

const (
	askAnybody    = 5000   // milliseconds after which members that may not read it are asked, too
	askAgain      = 3000   // milliseconds after which an unanswered want is given out again
	askChunkAgain = 30_000 // the same for a chunk
	refusedFirst  = 1000   // milliseconds of the first back-off of a peer for a want; it doubles
	refusedMost   = 60_000 // milliseconds
	comesNext     = 1000   // milliseconds after an entry that came unasked, in which the next one of its write may come
	comesLast     = 15_000 // milliseconds after the block, from when on all are asked for
	looksAtOnce   = 2000   // wants that are looked at under the lock: some milliseconds
	looksInARow   = 5      // times so many for one peer, if it may be asked for none of them
)

// List holds what is missing.
type List struct {
	mu       sync.Mutex
	byPath   map[record.Tag][]*want // highest version first
	count    atomic.Int64           // changed under mu
	lost     int                    // of them, given up
	backlog  int64                  // when the last wanted part of an old write came
	oldAdded int64                  // when the last want for a part of an old write was added
	small    queue                  // wants for entries
	large    queue                  // wants for chunks
	coming   map[record.ID]int64    // writes whose entries come unasked, and until when the others are not asked for
	awaited  map[chunks.Ref]int64   // chunks that somebody was asked for, and until when nobody else is. Versions of a path share them
	added    bool                   // since the last call of AnyNew

	hurriesUntil int64 // see hurryFor

	downloads map[record.ID]*download // by write
	overtaken map[record.Tag]bool     // paths of which a version was abandoned
	ended     []endedWant             // the oldest first, see large.go
	lastChunk int64                   // when a wanted chunk last came
	noRoom    int64                   // when Large last found no room for chunks

	has    func(path record.Tag, chunks ...record.ID) bool // all these chunks are here
	again  []Look                                          // paths to judge again
	queued map[Look]bool                                   // the same
}

// want is a missing slot and whom it was asked of. All times are agent time in milliseconds.
type want struct {
	Slot
	came       int64 // when the last chunk came, 0: none yet
	firstAsked int64 // when it was first given out
	asked      int64 // before then it is not given out again
	refused    map[record.PublicKey]refusal
	gone       bool // it is no longer wanted
	lost       bool // it is given up, until a chunk comes

	download  *download // of its write; nil for an entry
	abandoned bool      // it was begun, and a newer version is fetched instead
}

type refusal struct {
	until int64
	times int
	lacks bool // the member does not have it; false: it has it, and its policy forbids sending it
}

// New returns an empty list. It calls has to learn whether chunks are here, with its lock held.
func New(has func(path record.Tag, chunks ...record.ID) bool) *List {
	return &List{
		byPath: make(map[record.Tag][]*want), coming: make(map[record.ID]int64), awaited: make(map[chunks.Ref]int64),
		downloads: make(map[record.ID]*download), overtaken: make(map[record.Tag]bool), has: has, queued: make(map[Look]bool),
	}
}

// queue holds wants in the order in which they came, so that writes become complete one by one.
type queue struct {
	all     []*want
	gone    int // of them
	next    int // where the next look at the older ones begins
	checked int // where GiveUp looked last
	sought  int // where overdue looks next
}

func (q *queue) add(o *want) { q.all = append(q.all, o) }

// drop notes that a want is gone. It leaves the queue when half of all are.
func (q *queue) drop(o *want) {
	o.gone = true
	q.gone++
	if 2*q.gone > len(q.all) {
		q.all, q.gone = slices.DeleteFunc(q.all, func(o *want) bool { return o.gone }), 0
	}
}

// look calls fn for some of the older wants and then for the newest, until fn returns false. There may be very many that nobody
// has at hand: the next call continues with the older ones where this one ends, and with the same one if fn returned false.
func (q *queue) look(fn func(*want) (more bool)) {
	older := max(0, len(q.all)-looksAtOnce)
	for range min(older, looksAtOnce) {
		if q.next >= older {
			q.next = 0
		}
		q.next++
		if o := q.all[q.next-1]; !o.gone && !fn(o) {
			q.next--
			return
		}
	}
	for _, o := range q.all[older:] {
		if !o.gone && !fn(o) {
			return
		}
	}
}

// of returns the queue for a want.
func (l *List) of(o *want) *queue {
	if o.Chunks != nil {
		return &l.large
	}
	return &l.small
}

// Update sets what is missing of a path, highest version first.
func (l *List) Update(path record.Tag, slots []Slot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := make([]*want, len(slots))
	for i, s := range slots {
		now[i] = l.at(path, s.Version)
		if now[i] == nil || (now[i].Chunks == nil) != (s.Chunks == nil) { // or the entry has come, and its chunks have not
			now[i] = l.add(s)
		}
		now[i].Path = cmp.Or(now[i].Path, s.Path)
	}
	for _, o := range l.byPath[path] {
		if find(now, o.Version) != o {
			l.drop(o)
		}
	}
	l.count.Add(int64(len(now) - len(l.byPath[path])))
	if len(now) == 0 {
		delete(l.byPath, path)
		delete(l.overtaken, path)
	} else {
		l.byPath[path] = now
	}
	if len(l.large.all) == 0 {
		clear(l.awaited) // answers may be missing for values that were dropped
	}
}

func (l *List) add(s Slot) *want {
	o := &want{Slot: s}
	l.of(o).add(o)
	if o.Chunks != nil {
		l.join(o)
	}
	if old(s.Version, s.Since) {
		l.oldAdded = s.Since
	}
	l.added = true
	l.noteComplete(o) // its last chunk may have come since the turn looked
	return o
}

func (l *List) drop(o *want) {
	l.of(o).drop(o)
	l.setLost(o, false)
	if o.Chunks != nil {
		l.leave(o)
		l.noteEnded(o)
	}
}

// Load adds what a start found missing, the highest version of a path first.
func (l *List) Load(slots []Slot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range slots {
		o := l.add(s)
		l.byPath[s.PathKey] = append(l.byPath[s.PathKey], o)
		if len(s.Chunks) > 0 && l.has(s.PathKey, s.Chunks[0]) {
			l.noteChunk(o, s.Since) // an earlier run began it
		}
	}
	l.count.Add(int64(len(slots)))
	slices.SortFunc(l.small.all, func(a, b *want) int { return a.Version.Compare(b.Version) })
}

// Len is how many slots lack something and are not given up.
func (l *List) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int(l.count.Load()) - l.lost
}

// Empty reports whether nothing is missing, given up or not. It takes no lock, so every snapshot can ask.
func (l *List) Empty() bool { return l.count.Load() == 0 }

// Has reports whether something of a slot is missing.
func (l *List) Has(path record.Tag, v record.Version) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.at(path, v) != nil
}

// Any reports whether something of a path is missing.
func (l *List) Any(path record.Tag) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.byPath[path]) > 0
}

// AnyNew reports whether there is more to ask for than at the last call.
func (l *List) AnyNew() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	added := l.added
	l.added = false
	return added
}

// at returns the want for a version, or nil.
func (l *List) at(path record.Tag, v record.Version) *want { return find(l.byPath[path], v) }

func find(list []*want, v record.Version) *want {
	i, found := slices.BinarySearchFunc(list, v, func(o *want, v record.Version) int { return v.Compare(o.Version) })
	if !found {
		return nil
	}
	return list[i]
}

// ask calls give for what a peer may be asked for now, until it has given out as much as the limit. If a look gives nothing, more
// follow.
func (l *List) ask(q *queue, peer record.PublicKey, p *acl.Policy, now int64, limit int, give func(o *want, most int) (given int)) {
	left := limit
	chosen := make(map[record.Tag]*want)
	inTurn := func(o *want) bool {
		if o.Chunks == nil {
			return l.first(o)
		}
		only, ok := chosen[o.PathKey]
		if !ok {
			only = l.choose(o.PathKey, now)
			chosen[o.PathKey] = only
		}
		return only == o || only == nil && l.first(o)
	}
	look := func() (last bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		q.look(func(o *want) bool {
			if o.asked > now || o.Chunks == nil && l.coming[o.Version.Write] > now || o.refused[peer].until > now || !inTurn(o) || !o.mayHave(peer, p, now) {
				return true
			}
			left -= give(o, left)
			return left > 0
		})
		return left < limit || len(q.all) <= looksAtOnce
	}
	for n := 0; n < looksInARow && limit > 0 && !look(); n++ {
	}
}

// first reports whether a want may be given out: for every higher version of the path, somebody has refused.
func (l *List) first(o *want) bool {
	for _, above := range l.byPath[o.PathKey] {
		if above == o {
			return true
		}
		if len(above.refused) == 0 {
			return false
		}
	}
	return false
}

// mayHave reports whether a peer may hold the entry: the agents that may read it and its author, and after a while
// every member, because an agent that relayed the entry keeps it, too.
func (o *want) mayHave(peer record.PublicKey, p *acl.Policy, now int64) bool {
	if o.firstAsked == 0 {
		o.firstAsked = now
	}
	return peer == o.Author || p.MayRead(peer, o.Tags) || now-o.firstAsked > askAnybody && p.Member(peer)
}

// Entries returns up to limit entries to ask a peer for now, in the order in which their blocks came. The highest version of a path
// comes first; lower ones follow only if somebody did not have the higher ones.
func (l *List) Entries(peer record.PublicKey, p *acl.Policy, now int64, limit int) (out []record.Want) {
	l.ask(&l.small, peer, p, now, limit, func(o *want, _ int) int {
		o.asked = now + askAgain
		out = append(out, o.Want)
		return 1
	})
	return out
}

// Chunks returns up to limit chunks to ask a peer for now, value by value, in the same order.
func (l *List) Chunks(peer record.PublicKey, p *acl.Policy, now int64, limit int) (out []record.ChunkWant) {
	l.ask(&l.large, peer, p, now, limit, func(o *want, most int) (given int) {
		for _, id := range o.Chunks {
			if ref := (chunks.Ref{Path: o.PathKey, ID: id}); given < most && l.awaited[ref] <= now && !l.has(o.PathKey, id) {
				l.awaited[ref] = now + askChunkAgain
				out = append(out, record.ChunkWant{PathKey: o.PathKey, Version: o.Version, Chunk: id})
				given++
			}
		}
		return given
	})
	return out
}

// LacksChunk reports whether a chunk is still missing, and the tags of its slot.
func (l *List) LacksChunk(c record.ChunkWant) (tags []record.Tag, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.at(c.PathKey, c.Version)
	if o == nil {
		return nil, false
	}
	return o.Tags, slices.Contains(o.Chunks, c.Chunk) && !l.has(c.PathKey, c.Chunk)
}

// Unanswered notes chunks that a peer was asked for and did not send. Other peers may be asked at once.
func (l *List) Unanswered(cs ...record.ChunkWant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range cs {
		delete(l.awaited, chunks.Ref{Path: c.PathKey, ID: c.Chunk})
	}
}

// Refused notes that a peer did not send what it was asked for, and what it answered instead. Other peers may be asked at once.
func (l *List) Refused(peer record.PublicKey, path record.Tag, v record.Version, answer record.AnswerStatus, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.at(path, v)
	if o == nil {
		return
	}
	if o.refused == nil {
		o.refused = make(map[record.PublicKey]refusal)
	}
	r := o.refused[peer]
	r.until = now + min(int64(refusedFirst)<<min(r.times, 10), refusedMost)
	r.times++
	r.lacks = answer != record.Denied
	o.refused[peer] = r
	o.asked = 0
}

// CameUnasked notes an entry of a write that came unasked. The others are probably on their way and would come twice if they
// were asked for.
func (l *List) CameUnasked(w *Write, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.coming[w.ID] = min(now+comesNext, w.Arrived+comesLast)
}

// Ready forgets a write of which nothing is missing.
func (l *List) Ready(write record.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.coming, write)
}

// ForgetTimes ends all back-offs: their times lie in a future that was taken back.
func (l *List) ForgetTimes(now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, list := range l.byPath {
		for _, o := range list {
			o.firstAsked, o.asked, o.refused = 0, 0, nil
			o.Since, o.came = min(o.Since, now), 0
		}
	}
	for _, d := range l.downloads {
		d.moved = now
	}
	l.backlog = 0
	l.oldAdded = 0
	l.noRoom = 0
	l.lastChunk = 0
	l.ended = nil
	clear(l.coming)
	clear(l.awaited)
	l.added = true
}
