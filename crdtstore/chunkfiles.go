package crdtstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
)

// maintainChunks does the file work that turns leave behind: it removes chunks that nobody needs, and finds the values that have
// become complete.
func (s *Store) maintainChunks() (whole []*apply.ChunkNews, err error) {
	for _, w := range s.loop.Wants.Complete(s.chunks.Has) {
		whole = append(whole, &apply.ChunkNews{Key: w.PathKey, Version: w.Version})
	}
	err = s.chunks.Sweep(s.kv.Sync, s.kv.Views)
	if s.loop.Repaired() && s.unreadable.Load() {
		err = errors.Join(err, s.alarmTorn())
	}
	return whole, err
}

// keepChunks calls maintainChunks whenever there is work, until ctx ends.
func (s *Store) keepChunks(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.chunks.Work():
		}
		whole, err := s.maintainChunks()
		if err != nil {
			s.log.Error("files of chunks not maintained", "error", err)
		}
		for _, n := range whole {
			if s.loop.Send(ctx, n) != nil {
				return
			}
		}
		if s.loop.Wants.AnyNew() && s.options.OnWants != nil {
			s.options.OnWants()
		}
	}
}

// loadChunks counts the users of chunks and compares them with the files. It notes what is lost, and removes unused
// chunks if sweep is set. It runs before anything else does.
func (s *Store) loadChunks(sweep bool) error {
	here, err := s.chunks.List()
	if err != nil {
		return err
	}
	s.chunks.Forget()
	v := s.kv.View()
	defer v.Close()
	err = schema.EachSegment(v, func(number uint64, _ schema.Segment) error {
		s.chunks.Use([]chunks.Ref{contents.SegmentRef(number)})
		return nil
	})
	if err != nil {
		return err
	}
	torn, newlyTorn := false, 0
	err = v.Scan([]byte{'k'}, nil, false, func(k, _ []byte) (bool, error) {
		sl, err := contents.NamedSlot(s.chunks, v, k)
		if err != nil {
			return false, err
		}
		refs := chunks.Refs(sl.PathKey(), sl.Chunks)
		s.chunks.Use(refs)
		lost := func(ref chunks.Ref) bool { return !here[ref] }
		if !sl.Lacking && !sl.Torn && slices.ContainsFunc(refs, lost) {
			s.loop.Add(&apply.ChunkNews{Key: sl.PathKey(), Version: sl.Version, Lost: true})
			newlyTorn++
		}
		torn = torn || sl.Torn
		return true, nil
	})
	if err == nil && torn {
		err = s.alarmTorn()
	}
	if err != nil {
		return err
	}
	if newlyTorn > 0 {
		s.alarm("corrupt", fmt.Sprintf("chunks of %d large values are missing in data_dir/chunks; they are fetched again", newlyTorn))
	}
	s.chunks.Notify() // some wants may be complete
	if !sweep {
		return nil
	}
	for _, ref := range slices.SortedFunc(maps.Keys(here), chunks.Compare) {
		if err := s.chunks.RemoveIdle(ref); err != nil {
			return err
		}
	}
	return nil
}
