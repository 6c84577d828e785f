package crdtstore

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

const (
	// verifyEvery is how often a running store is read as a whole, at most. Damage has to be found while other agents
	// still have the data. A start reads the rows before anything else.
	verifyEvery = 24 * time.Hour
	// verifyShare: reading chunks takes one part in so many of the time.
	verifyShare = 5
	// verifyAtOnce is how many slots are read from one view.
	verifyAtOnce = 1024
)

// keepVerified verifies rows and files from time to time until ctx ends. It returns an error if a row is damaged.
func (s *Store) keepVerified(ctx context.Context) error {
	for pause.For(ctx, verifyEvery-rand.N(verifyEvery/4)) {
		for _, verify := range []func(context.Context) error{s.kv.Verify, s.verifyFiles} {
			err := verify(ctx)
			if errors.Is(err, ErrCorrupt) {
				return err
			}
			if err != nil && ctx.Err() == nil {
				s.log.Warn("the store was not verified to its end", "error", err)
			}
		}
	}
	return nil
}

// awaitDamage returns the error when a damaged table was met, or nil when ctx ends. Until then it reports merges that fail.
func (s *Store) awaitDamage(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.kv.Damaged():
			return s.kv.Verify(ctx)
		case <-s.purging.replaced: // the new database has other channels
		case err := <-s.kv.FailedMerges():
			s.alarm(alarmcode.MergeFailed, "the database could not merge its tables, and has kept the old ones: "+err.Error())
		}
	}
}

// verifyFiles reads all entries that lie in segments, and all chunks. What is damaged is fetched again.
func (s *Store) verifyFiles(ctx context.Context) error {
	for next := []byte{'s'}; next != nil; {
		began := time.Now()
		v, from, n := s.kv.View(), next, 0 // a view for each part: dropped rows stay as long as one is open
		next = nil
		var large []*view.Slot
		err := schema.ScanSlots(v, nil, from, false, func(k []byte, sl *view.Slot) (bool, error) {
			n++
			if n > verifyAtOnce {
				next = bytes.Clone(k)
				return false, nil
			}
			isLarge := sl.Chunked && !sl.Lacking
			if sl.State == view.Lost {
				s.loop.Suspect(sl) // somebody may have put its file back
			}
			if !isLarge && sl.State != view.Elsewhere {
				return true, nil
			}
			err := sl.Load(contents.Reader(s.chunks, v))
			if errors.Is(err, ErrCorrupt) {
				s.entryDamaged(sl)
				return true, nil
			}
			if isLarge {
				large = append(large, sl)
			}
			return true, err
		})
		v.Close()
		if err != nil {
			return err
		}
		if !pause.For(ctx, (verifyShare-1)*time.Since(began)) {
			return ctx.Err()
		}
		if err := s.verifyChunks(ctx, large); err != nil {
			return err
		}
	}
	return nil
}

// verifyChunks reads the chunks of some values.
func (s *Store) verifyChunks(ctx context.Context, large []*view.Slot) error {
	buf := make([]byte, record.ChunkSize+1)
	for _, sl := range large {
		for _, ref := range chunks.Refs(sl.PathKey(), sl.Chunks) {
			began := time.Now()
			if err := s.verifyChunk(sl, ref, buf); err != nil {
				return err
			}
			if !pause.For(ctx, (verifyShare-1)*time.Since(began)) {
				return ctx.Err()
			}
		}
	}
	return nil
}

// verifyChunk reads a chunk. A damaged one raises an alarm and is fetched again. One that was lost counts again if somebody has
// put its file back.
func (s *Store) verifyChunk(sl *view.Slot, ref chunks.Ref, buf []byte) error {
	s.chunks.Pin([]chunks.Ref{ref})
	defer s.chunks.Unpin([]chunks.Ref{ref})
	data, err := s.chunks.Get(ref, buf)
	switch {
	case errors.Is(err, chunks.ErrLost):
		_ = s.lost(sl, ref, err) // the error is for readers
		return nil
	case err != nil || s.chunks.Has(ref.Path, ref.ID):
		return err
	}
	return s.storeChunk(ref, data)
}
