package apply

import (
	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// This file handles large values in a turn. A slot pins its chunks, and is held once they are all here. Turns neither read nor
// write chunks; they ask package chunks.

// hold gives a slot its entry. The chunks are pinned before anybody looks for them, so that none is removed or comes in vain.
func (t *Turn) hold(s *view.Slot, e *record.Entry, data []byte, isStub bool) error {
	s.Describe(e)
	t.loop.Chunks.Pin(chunks.Refs(s.PathKey(), s.Chunks))
	return t.keep(s, data, isStub)
}

// release notes that a slot no longer needs its chunks. They are unpinned after the commit.
func (t *Turn) release(s *view.Slot) {
	t.unused = append(t.unused, chunks.Refs(s.PathKey(), s.Chunks)...)
	s.Unchunk()
}

// checkChunks sets Partial if a chunk of the slot is not here, and clears Lacking once all are.
func (t *Turn) checkChunks(s *view.Slot) {
	s.Partial = s.Chunked && !t.loop.Chunks.Has(s.PathKey(), s.Chunks...)
	if s.Lacking && !s.Partial {
		s.Lacking, s.Changed = false, true
	}
}
