package apply

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// due marks the paths that have to be judged again by now.
func (t *Turn) due() error {
	l := t.loop
	if t.now-l.minute >= 60_000 {
		l.minute = t.now
		l.Wants.AskAgain()
		if l.Wants.Len() == 0 {
			l.Refusals.expire(t.now)
		}
		if err := t.touchOld(); err != nil {
			return err
		}
	}
	t.giveUp()
	if err := t.takeAgain(); err != nil {
		return err
	}
	return t.takeTimers()
}

// takeAgain marks the next paths that were queued by LookAgain. They do not add to the size of the turn: a write that was postponed
// for its size must find the turn empty.
func (t *Turn) takeAgain() error {
	for size := 0; size < turnBytes/2 && t.hasRoom(); {
		at, ok := t.loop.Wants.NextAgain()
		if !ok {
			break
		}
		p, err := t.path(at.Path, false)
		if err == nil && !at.Version.IsZero() {
			var s *view.Slot
			p, s, err = t.slot(at.Path, at.Version)
			if err == nil {
				err = t.reread(p, s)
			}
		}
		if err != nil {
			return err
		}
		p.dirty = true
		size += pathCost(p)
		for _, s := range p.slots {
			size += len(s.Chunks) * len(record.ID{})
		}
	}
	return nil
}

// pathCost estimates the bytes of rows that judging a path again makes.
func pathCost(p *pathState) int { return 500 + 2*len(p.name()) }

// touchOld looks again at some of the unready writes that are older than the horizon: entries that nobody has are not
// waited for any longer.
func (t *Turn) touchOld() error {
	n := 0
	for u := range t.loop.unready.All() {
		if t.now-u.HLC.Milli() <= view.Horizon.Milliseconds() {
			continue
		}
		n++
		if n > turnPaths/8 {
			return nil
		}
		p, err := t.path(u.Path(), false) // settle goes on to its other paths
		if err != nil {
			return err
		}
		p.dirty = true
	}
	return nil
}

func (t *Turn) takeAnswers(full bool) (done []*Answers, err error) {
	q := &t.loop.queue
	defer func() { t.bulk = false }()
	for len(q.answers) > 0 && t.hasRoom() {
		r := q.answers[0]
		size := 0
		for i := range r.Answers {
			size += len(r.Answers[i].Entry)
		}
		t.bulk = size >= t.loop.Sizes.SegmentFrom
		for ; r.next < len(r.Wants) && t.hasRoom() && !full; r.next++ {
			if err := t.answer(r.From, r.Wants[r.next], r.Answers[r.next]); err != nil {
				if !fromOutside(err) {
					return nil, err
				}
				r.result = err
			}
		}
		if full {
			r.result = disk.ErrFull
		} else if r.next < len(r.Wants) {
			break
		}
		done = append(done, r)
		q.answers = q.answers[1:]
	}
	return done, nil
}

// fromOutside reports whether the sender caused an error, not our own disk.
func fromOutside(err error) bool {
	return errors.Is(err, record.ErrFormat) && !errors.Is(err, disk.ErrCorrupt)
}

// takeParcels takes foreign blocks and entries until the turn is full: a few from each peer in rotation, and a limited number in
// total. So a peer that sends many delays neither other peers nor the writes of this host.
func (t *Turn) takeParcels(full bool) (done []*Ingest, err error) {
	q := &t.loop.queue
	if full { // all at once, since each turn takes some room itself
		for _, r := range slices.Concat(q.ingests...) {
			r.finish(disk.ErrFull)
		}
		q.ingests = nil
		return nil, nil
	}
	t.loop.share = t.loop.sharing()
	taken := make(map[record.PublicKey]int)
	for idle := 0; idle < len(q.ingests); {
		r := q.ingests[0][0]
		idle++
		for n := 0; r.next < len(r.Parcels) && n < turnShare && taken[r.From] < t.loop.share; n++ {
			if !t.fits(r.Parcels[r.next]) {
				return done, nil
			}
			before := t.size
			if err := t.parcel(r, r.Parcels[r.next]); err != nil {
				return nil, err
			}
			taken[r.From] += max((t.size-before)*turnBlocks/turnBytes, 1)
			r.next++
			idle = 0
			t.yield()
		}
		from := q.ingests[0]
		q.ingests = q.ingests[1:]
		if r.next == len(r.Parcels) {
			// Once for the whole request: the parked blocks may be one long chain, and each would walk it to the end.
			r.result.Missing = t.loop.parked.Roots(r.lacks)
			done, from = append(done, r), from[1:]
		}
		if len(from) > 0 {
			q.ingests = append(q.ingests, from)
		}
	}
	return done, nil
}

// yield lets other goroutines run: few of them write, and the turn may be long. If nobody writes and a turn takes all
// that comes, it does nothing, since yielding costs half as much as taking a small block.
func (t *Turn) yield() {
	if t.loop.share < turnBlocks {
		runtime.Gosched()
	}
}

// sharing returns how many small blocks the next turn may take from one peer. The number is small while local writes
// come, and doubles with each turn after that. So the blocks of a peer take about as long as those
// writes, and as their clients need to send the next ones.
func (l *Loop) sharing() int {
	switch n := max(len(l.queue.writes), l.wrote); {
	case n > 0:
		return min(turnShare+n/4, turnBlocks)
	default:
		return min(2*l.share, turnBlocks)
	}
}

// fits reports whether the turn may take one more parcel. The first one fits, however large it is.
func (t *Turn) fits(p *Parcel) bool {
	if p.Block != nil && t.waitsForAdmission(p.Block) {
		return false
	}
	if len(t.foreign) == 0 && t.size == 0 {
		return true
	}
	if len(t.foreign) >= min(4*t.loop.share, turnBlocks) || !t.hasRoom() {
		return false
	}
	return p.Block == nil || p.Block.Bundle == nil || t.size+t.planned(p) <= txnBytes
}

// planned estimates the rows that a parcel makes.
func (t *Turn) planned(p *Parcel) int {
	n := p.Bytes
	if n >= t.loop.Sizes.SegmentFrom {
		n = len(p.Block.Raw) // the entries go into the segment
	}
	for _, w := range p.Block.Writes {
		for i := range w.Slots {
			n += t.slotCost(&w.Slots[i])
		}
	}
	return n
}

func (t *Turn) parcel(r *Ingest, p *Parcel) error {
	if p.Block == nil {
		invalid, err := t.entries(r, p)
		r.result.Invalid = cmp.Or(invalid, r.result.Invalid)
		return err
	}
	isNew, err := t.block(p.Block, p.ByID)
	var missing *record.MissingError
	switch {
	case errors.As(err, &missing):
		t.loop.parked.Add(p.From, p.Block.Digest, p, p.Bytes, p.Block.Prev)
		r.lacks = append(r.lacks, missing.Digests...)
		return nil
	case err != nil && fromOutside(err):
		r.result.Invalid = fmt.Errorf("block %s: %w", p.Block.Digest, err)
		return nil
	case err != nil:
		return err
	case !isNew: // its entries may still be new
		_, err := t.entries(r, p)
		return err
	}
	r.result.New++
	if freed := t.loop.parked.After(p.Block.Digest); len(freed) > 0 {
		t.loop.Add(&Ingest{From: r.From, Parcels: freed})
	}
	return nil
}

// entries takes the entries that came without a new block. It returns the error of the last invalid one.
func (t *Turn) entries(r *Ingest, p *Parcel) (invalid, err error) {
	early := t.loop.early.Added
	t.bulk = p.Bytes >= t.loop.Sizes.SegmentFrom
	defer func() { r.result.Early, t.bulk = r.result.Early+t.loop.early.Added-early, false }()
	for _, e := range p.Entries {
		lacked, err := t.entry(r.From, e)
		switch {
		case fromOutside(err):
			invalid = err
		case err != nil:
			return nil, err
		case lacked:
			r.result.Entries++
		}
	}
	return invalid, nil
}

// takeWrites takes the waiting local writes.
func (t *Turn) takeWrites(full fullness) error {
	q := &t.loop.queue
	for len(q.writes) > 0 && (t.hasRoom() || len(t.local) == 0 && len(t.foreign) == 0) {
		req := q.writes[0]
		if t.size > 0 && t.size+t.plannedWrite(req) > txnBytes {
			t.loop.passedOver = true
			break
		}
		q.writes = q.writes[1:]
		if full.refuses(req) {
			req.answer(Written{Err: t.loop.errFull()})
			continue
		}
		if err := t.put(req); err != nil {
			if errors.Is(err, disk.ErrCorrupt) {
				return err
			}
			req.answer(Written{Err: err})
		}
	}
	if len(t.local) > 0 {
		return t.publish()
	}
	if len(q.writes) > 0 && len(t.foreign) > 0 {
		t.loop.passedOver = true // blocks of others filled the turn; the next one is for local writes
	}
	return nil
}

func (t *Turn) plannedWrite(r *Write) int {
	n := 400
	if size := r.bytes(); size < t.loop.Sizes.SegmentFrom {
		n += size
	}
	for i := range r.made {
		n += 800 + 16*len(r.made[i].slot.Tags) + len(r.made[i].Path)
	}
	return n
}
