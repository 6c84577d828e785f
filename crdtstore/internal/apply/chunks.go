package apply

import (
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/crdtstore/record"
)

// This file is the part that turns have in chunks: they count which slots use which, and are notified of chunks that
// came or were lost. Turns touch no files.

// ChunkNews notifies the apply loop about the chunks of a slot: all of them are here now, or one was lost.
type ChunkNews struct {
	Key     record.Tag
	Version record.Version
	Lost    bool
}

// countChunks notes that a slot has, or no longer has, a value in chunks. It comes before the chunks are wanted, since
// one may arrive before this turn is committed.
func (t *Turn) countChunks(key record.Tag, s *view.Slot) {
	now := s.Chunked && s.Has()
	switch {
	case now && !s.Counted:
		t.rows.Set(schema.ChunkedKey(key, s.Version), nil)
		t.loop.Chunks.Use(chunks.Refs(key, s.Chunks))
	case !now && s.Counted:
		t.rows.Delete(schema.ChunkedKey(key, s.Version))
		t.unused = append(t.unused, chunks.Refs(key, s.Chunks))
	}
	s.Counted = now
}

// takeChunks takes notifications about chunks until the turn is full.
func (t *Turn) takeChunks() error {
	q := &t.loop.queue
	for len(q.chunks) > 0 && t.size < turnBytes {
		n := q.chunks[0]
		q.chunks = q.chunks[1:]
		p, s, err := t.slot(n.Key, n.Version)
		if err != nil {
			return err
		}
		if s == nil || !s.Chunked || n.Lost == (s.Torn || s.Lacking) {
			continue // dropped since, or known
		}
		if !n.Lost && !t.loop.Wants.Whole(n.Key, n.Version) {
			continue // a chunk was lost after the notification
		}
		if s.State == view.Held {
			s.Data, err = t.data(p, s)
			if err != nil {
				return err
			}
		}
		t.repaired = t.repaired || s.Torn
		s.Torn, s.Lacking, s.Changed, p.dirty = n.Lost, false, true, true
		t.size += pathCost(p) + len(s.Data)
	}
	return nil
}

// releaseChunks releases the chunks that the turn dropped, once it is committed.
func (t *Turn) releaseChunks() {
	for _, refs := range t.unused {
		t.loop.Chunks.Unuse(refs)
	}
	if t.repaired {
		t.loop.repaired.Store(true)
	}
	if t.loop.Wants.AnyUnseen() || t.repaired {
		t.loop.Chunks.Notify()
	}
}

// carriedOver reports, while a store is built from a damaged one or a backup, whether all of these chunks are here.
func (l *Loop) carriedOver(key record.Tag, ids []record.ID) bool {
	return l.Carried != nil && !slices.ContainsFunc(ids, func(id record.ID) bool { return !l.Carried[chunks.Ref{Path: key, ID: id}] })
}

// Repaired reports whether a value that had lost chunks got them back since the last call.
func (l *Loop) Repaired() bool { return l.repaired.Swap(false) }
