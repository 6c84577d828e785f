package apply

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/test/fault"
)

// The entries of large writes lie in segments: files beside the chunks of large values. A turn writes and syncs at most one,
// before the commit whose slots say where in it their entries lie. Package contents has their format.
//
// Row l counts the bytes of a segment that slots use. The file goes with the last of them. If less than half is left, or
// something in it may no longer be read here, a pass over all slots moves the rest. So deleted entries take no more space than
// live ones, and whatever a crash leaves is what the last commit made. A start removes files that have no row.

// segmentBytes ends a turn: it has enough to write.
const segmentBytes = 4 << 20

// segment is a row l in memory.
type segment struct {
	schema.Segment
	moving bool // the pass moves what is left of it
	cutOff bool // the start did not find the end of its file
}

func (g *segment) withdrawn() bool { return g != nil && g.Withdrawn }

func (g *segment) stale() bool { return g.Withdrawn || g.Live < g.Size/2 }

// segments is what the apply loop knows of all segments, and of the pass that moves entries out of stale ones. Turns that free
// entries set stale and withdrawn. The beginning of a pass (choose) clears both, and sets them again for the segments that it leaves.
// So left implies stale, and purging implies next != nil.
type segments struct {
	all       map[uint64]*segment
	stale     bool  // there may be a stale one that no pass has chosen
	withdrawn bool  // one of these has entries that may no longer be read here
	left      bool  // the last pass had no room for some
	older     bool  // entries still have rows of their own, as in a store before version 4; the first pass ends that
	retired   bool  // there are rows of any retired kind; the first pass removes them
	passed    int64 // agent time at which the last pass ended

	// The pass that is under way.
	next      []byte   // where it continues; nil: there is none
	purging   bool     // it began with withdrawn set
	found     [][]byte // keys of slots whose entries it has to move
	size      int      // of these entries, about
	collected bool     // the last turn was a part of it
}

// loadSegments reads the rows l, pins their files and looks for their ends.
func (l *Loop) loadSegments(v disk.View) error {
	g := &l.segments
	err := schema.EachSegment(v, func(number uint64, row schema.Segment) error {
		one := &segment{Segment: row}
		g.all[number] = one
		l.Chunks.Pin([]chunks.Ref{contents.SegmentRef(number)})
		g.stale, g.withdrawn = g.stale || one.stale(), g.withdrawn || one.Withdrawn
		_, err := contents.ReadAt(l.Chunks, view.Place{Segment: number, At: one.Size - 1, Size: 1})
		if errors.Is(err, disk.ErrCorrupt) {
			one.cutOff = true
			return nil
		}
		return err
	})
	for _, old := range []byte(schema.Retired) {
		err = errors.Join(err, v.Scan([]byte{old}, nil, false, func([]byte, []byte) (bool, error) {
			g.retired, g.older = true, g.older || old == 'e'
			return false, nil
		}))
	}
	return err
}

// hasGarbage reports whether entries have to be moved now: as soon as some may no longer be read here or the disk is full, otherwise once
// an hour. On a full disk, entries with rows of their own stay there: to move them takes space.
func (l *Loop) hasGarbage() bool {
	g := &l.segments
	if l.full != notFull && g.older {
		return false
	}
	if g.next != nil {
		return true
	}
	since := l.Clock.Milli() - g.passed
	urgent := g.withdrawn || g.retired
	due := g.stale && (l.full != notFull || since >= hour)
	backingOff := g.left && since < hour/60
	return (urgent || due) && !backingOff
}

// choose chooses the segments from which a pass moves what is left, those with the least first. A file goes with the last of its entries,
// so the pass may need as much space as they take. Room is how many bytes it gets.
func (g *segments) choose(room uint64) {
	g.purging, g.withdrawn, g.stale, g.left = g.withdrawn, false, false, false
	for _, one := range slices.SortedFunc(maps.Values(g.all), func(a, b *segment) int { return cmp.Compare(a.Live, b.Live) }) {
		one.moving = one.stale() && uint64(one.Live) <= room
		if one.moving {
			room -= uint64(one.Live)
		} else if one.stale() {
			g.left, g.stale, g.withdrawn = true, true, g.withdrawn || one.Withdrawn
		}
	}
}

// putInSegment puts an entry into the segment that the turn is going to write.
func (t *Turn) putInSegment(s *view.Slot, data []byte) error {
	all := t.loop.segments.all
	if t.segment == 0 {
		var random [8]byte
		if _, err := t.loop.Rand.Read(random[:]); err != nil {
			return fmt.Errorf("name segment: %w", err)
		}
		t.segment = max(binary.BigEndian.Uint64(random[:])>>8, 1) // the first byte names the directory: one for all segments
		all[t.segment] = new(segment)
		t.segments[t.segment] = true
	}
	g := all[t.segment]
	s.State, s.Data = view.Elsewhere, data
	s.At = view.Place{Segment: t.segment, At: g.Size + contents.FrameSize, Size: uint32(len(data))}
	t.contents = append(t.contents, data)
	g.Size += contents.FrameSize + uint32(len(data))
	g.Live += contents.FrameSize + uint32(len(data))
	return nil
}

// free notes that a slot no longer needs its entry. If the right to read it was withdrawn, its bytes have to go soon.
func (t *Turn) free(s *view.Slot, withdrawn bool) error {
	if !s.InSegment() {
		return nil
	}
	g := t.loop.segments.all[s.At.Segment]
	if g == nil || g.Live < contents.FrameSize+s.At.Size {
		return fmt.Errorf("%w: slot %s names a segment that does not have its entry", disk.ErrCorrupt, s.Version)
	}
	g.Live -= contents.FrameSize + s.At.Size
	if withdrawn {
		g.Withdrawn, t.loop.segments.withdrawn = true, true
	}
	t.segments[s.At.Segment] = true
	return nil
}

// dropEntry forgets the entry of a slot. No byte of it may stay if the right to read it was withdrawn.
func (t *Turn) dropEntry(s *view.Slot) error {
	withdrawn := !t.policy.MayRead(t.loop.Self, s.Tags)
	if withdrawn {
		t.rows.Set(schema.ScrubKey, nil)
	}
	t.noteErasedBytes(s)
	err := errors.Join(t.free(s, withdrawn), t.forgetHidden(s))
	t.release(s)
	s.Drop()
	return err
}

// storeSegment writes the new segment.
func (t *Turn) storeSegment() error {
	fault.Point("segment.before")
	t.loop.Chunks.Pin([]chunks.Ref{contents.SegmentRef(t.segment)})
	if err := t.loop.awaitRoom(func() error { return contents.WriteSegment(t.loop.Chunks, t.segment, t.contents) }); err != nil {
		return err
	}
	fault.Point("segment.after")
	return nil
}

// countSegments adds the rows of all segments that the turn changed.
func (t *Turn) countSegments() {
	all := &t.loop.segments
	for _, number := range slices.Sorted(maps.Keys(t.segments)) {
		g := all.all[number]
		if g.Live > 0 {
			t.rows.Set(schema.SegmentKey(number), g.Encode())
			all.stale = all.stale || g.stale()
			continue
		}
		t.rows.Delete(schema.SegmentKey(number))
		delete(all.all, number)
		t.unused = append(t.unused, contents.SegmentRef(number))
	}
}

// moveAtOnce is how many slots a turn looks at or moves.
const moveAtOnce = 2048

// collectGarbage continues the pass over all slots, or begins one. It moves entries from stale segments, and from rows of their
// own, which they have in a store before version 4. Then it removes the rows of retired kinds.
func (t *Turn) collectGarbage() error {
	g := &t.loop.segments
	if g.next == nil {
		g.next = []byte{'s'}
		free, known := disk.Free(t.loop.Dir)
		if !known {
			free = math.MaxUint64
		}
		g.choose(free / 2)
	}
	n, from := 0, g.next
	g.next = nil
	if _, later, _ := strings.Cut("s"+schema.Retired, string(from[:1])); later != "" {
		g.next = []byte(later[:1])
	}
	err := t.view.Scan(from[:1], from, false, func(k, value []byte) (bool, error) {
		n++
		if n > moveAtOnce || g.size >= segmentBytes {
			g.next = slices.Clone(k)
			return false, nil
		}
		if k[0] == 'e' {
			t.rows.Set(schema.ScrubKey, nil) // the next start gives their space back
		}
		if k[0] != 's' {
			t.rows.Delete(k)
			return true, nil
		}
		sl, err := schema.SlotOf(k, value)
		if err != nil {
			return false, err
		}
		if sl.State == view.Lost && sl.InSegment() {
			t.loop.Suspect(sl)
		}
		if sl.State != view.Elsewhere {
			return true, nil
		}
		if in := g.all[sl.At.Segment]; in == nil || in.moving {
			g.found = append(g.found, slices.Clone(k))
			g.size += int(sl.At.Size)
			if sl.At.Segment == 0 {
				g.size += t.loop.Sizes.SegmentFrom / 2 // about what an entry with a row of its own had
			}
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	if g.next == nil {
		g.purging, g.older, g.retired, g.passed = false, false, false, t.now
	}
	if len(g.found) < moveAtOnce && g.size < segmentBytes && g.next != nil && g.next[0] == 's' {
		return nil // more of them share a segment
	}
	found := g.found
	g.found, g.size = nil, 0
	return t.move(found)
}

// move puts the entries of slots where a write of them would put them now.
func (t *Turn) move(keys [][]byte) error {
	slots, size := make([]*view.Slot, 0, len(keys)), 0
	for _, k := range keys {
		value, there, err := t.view.Get(k)
		if err != nil {
			return err
		}
		if !there {
			continue // dropped since
		}
		sl, err := schema.SlotOf(k, value)
		if err != nil {
			return err
		}
		if sl.State != view.Elsewhere {
			continue // expired since
		}
		c, err := sl.Read(t.read)
		if err := t.unlessDamaged(sl, err); err != nil {
			return err
		}
		if sl.Damaged {
			continue
		}
		sl.Data = c.Raw
		slots, size = append(slots, sl), size+len(sl.Data)
	}
	t.bulk = size >= t.loop.Sizes.SegmentFrom
	for _, sl := range slots {
		err := t.free(sl, false)
		if err == nil {
			err = t.keep(sl, sl.Data, false)
		}
		if err != nil {
			return err
		}
		t.rows.Set(schema.SlotKey(sl.PathKey(), sl.Version), sl.Encode())
	}
	return nil
}
