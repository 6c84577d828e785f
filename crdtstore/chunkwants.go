package crdtstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/contents"
	"syncagent/internal/record"
)

// ChunkWants returns up to limit chunks to ask a peer for now. The peer may read all of them. While the disk is nearly
// full there are none, and while it refuses chunks very few.
func (s *Store) ChunkWants(peer record.PublicKey, limit int) (wants []record.ChunkWant) {
	if s.loop.CheckRoom() != nil {
		return nil
	}
	now := s.clock.Milli()
	s.loop.Refusals.Fetch(limit, now, func(limit int) bool {
		wants = s.loop.Wants.Chunks(peer, s.Policy(), now, limit)
		return len(wants) > 0
	})
	if s.loop.Wants.AnyAgain() { // a version was abandoned
		s.loop.Wake()
	}
	return wants
}

// Recall asks other agents for earlier versions of paths that are not here, such as large values that were replaced before this agent
// joined. It does not wait for them: Snapshot.Version finds each once it has come. After ten minutes without another call, they are
// history like any other. It ignores versions of which no block is held, and those that the policy does not allow.
func (s *Store) Recall(ctx context.Context, versions map[string]record.Version) error {
	return s.loop.RunTask(ctx, func(t *apply.Turn) error { t.Recall(versions); return nil })
}

// storeChunk stores a pinned chunk, and notes which values are complete with it.
func (s *Store) storeChunk(ref chunks.Ref, data []byte) error {
	defer s.clock.Begin()()
	err := s.chunks.Put(ref, data)
	s.loop.Refusals.Note(err, s.clock.Milli())
	if err != nil {
		return err
	}
	s.loop.Wants.Came(ref, s.clock.Milli())
	s.loop.Wake()
	return nil
}

// TakeChunk takes a peer's answer to a chunk want. The chunk is durable when it returns. An error that wraps
// record.ErrFormat means that the peer sent something else.
func (s *Store) TakeChunk(_ context.Context, from record.PublicKey, want record.ChunkWant, a record.Answer) error {
	if a.Status != record.Here {
		s.loop.Wants.Refused(from, want.PathKey, want.Version, a.Status, s.clock.Milli())
		s.loop.Wants.Unanswered(want)
		return nil
	}
	if record.ChunkID(a.Entry) != want.Chunk {
		s.loop.Wants.Unanswered(want)
		return fmt.Errorf("%w: not the chunk that was asked for", record.ErrFormat)
	}
	ref := chunks.Ref{Path: want.PathKey, ID: want.Chunk}
	s.chunks.Pin([]chunks.Ref{ref})
	defer s.chunks.Unpin([]chunks.Ref{ref}) // if the value was dropped since, this removes the chunk
	defer s.loop.Wants.Unanswered(want)
	if tags, ok := s.loop.Wants.LacksChunk(want); !ok || !s.Policy().MayRead(s.self, tags) {
		return nil
	}
	if s.loop.CheckRoom() != nil { // the chunks that are on their way from many peers could use up the reserve
		return nil //nolint:nilerr // the peer is not at fault, and the chunk stays wanted
	}
	return s.storeChunk(ref, a.Entry)
}

// GiveBack returns wants that a peer did not answer. Other peers may be asked at once.
func (s *Store) GiveBack(wants []record.ChunkWant) { s.loop.Wants.Unanswered(wants...) }

// ServeChunk answers another agent's chunk want. The right to read is checked on the path of the entry that names the
// chunk, and the chunk against its ID.
func (s *Store) ServeChunk(reader record.PublicKey, w record.ChunkWant) record.Answer {
	v := s.kv.View()
	defer v.Close()
	sl, err := contents.LoadSlot(s.chunks, v, w.PathKey, w.Version)
	if err != nil || sl == nil || !slices.Contains(sl.Chunks, w.Chunk) || s.loop.Erasures().Ends(w.PathKey, w.Version) {
		return record.Answer{}
	}
	if !s.Policy().MayRead(reader, s.network.Tags(sl.Path)) {
		return record.Answer{Status: record.Denied}
	}
	ref := chunks.Ref{Path: w.PathKey, ID: w.Chunk}
	data, err := s.chunks.Get(ref, nil)
	if sl.Lacking && errors.Is(err, chunks.ErrMissing) {
		return record.Answer{} // this agent is still fetching it
	}
	if err != nil {
		_ = s.lost(sl, ref, err) // the peer asks another agent; lost raises the alarm here
		return record.Answer{}
	}
	return record.Answer{Status: record.Here, Entry: data}
}
