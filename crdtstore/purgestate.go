package crdtstore

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// purgeState returns why the data directory may still have bytes of dropped entries of these paths. It returns nil if it has none.
func (s *Store) purgeState(keys []record.Tag) (obstacles []erasure.Obstacle, err error) {
	_, due := s.loop.RewriteDue()
	asked := map[record.Tag]bool{contents.SegmentRef(0).Path: true}
	for _, key := range keys {
		asked[key] = true
	}
	pinned, leaving, kept := s.chunks.Select(func(ref chunks.Ref) bool { return asked[ref.Path] })
	inUse, err := s.hasChunkWithoutRow(pinned)
	if err != nil {
		return nil, err
	}
	failure := s.purging.failure.Load()
	switch {
	case due && failure != nil:
		obstacles = append(obstacles, *failure)
	case due:
		obstacles = append(obstacles, erasure.Obstacle{Reason: erasure.Working, Detail: "it is rewriting its store, or waits for a long read to end"})
	case inUse || len(leaving) > 0:
		obstacles = append(obstacles, erasure.Obstacle{Reason: erasure.Working, Detail: "files of old values are still in use"})
	}
	if len(kept) > 0 {
		detail := fmt.Sprintf("%s has files that no value needs; a start removes them unless a store is set aside", filepath.Join(s.dir, "chunks"))
		obstacles = append(obstacles, erasure.Obstacle{Reason: erasure.SetAside, Detail: detail})
	}
	for _, name := range s.setAsideDirs() {
		obstacles = append(obstacles, erasure.Obstacle{Reason: erasure.SetAside, Detail: name})
	}
	return obstacles, nil
}

// setAsideDirs returns the stores and chunks that a rebuild, a restore or an operator has moved away.
func (s *Store) setAsideDirs() []string {
	if s.dir == "" {
		return nil
	}
	return append(slices.DeleteFunc(s.directories("store?*"), schema.IsScrubDir), s.directories(earlierChunks+"*")...)
}

// hasChunkWithoutRow reports whether only a download or an upload pins one of these chunks. Segments are pinned by rows alone.
func (s *Store) hasChunkWithoutRow(pinned []chunks.Ref) (bool, error) {
	v := s.kv.View()
	defer v.Close()
	named := map[record.Tag]map[record.ID]bool{}
	for _, ref := range pinned {
		if ref.Path == contents.SegmentRef(0).Path {
			continue
		}
		if named[ref.Path] == nil {
			ids, err := s.chunksOf(v, ref.Path)
			if err != nil {
				return false, err
			}
			named[ref.Path] = ids
		}
		if !named[ref.Path][ref.ID] {
			return true, nil
		}
	}
	return false, nil
}

// chunksOf returns the chunks that the entries of a path name. A damaged entry names none.
func (s *Store) chunksOf(v disk.View, key record.Tag) (map[record.ID]bool, error) {
	ids := map[record.ID]bool{}
	err := schema.ScanSlots(v, key[:], nil, false, func(_ []byte, sl *view.Slot) (bool, error) {
		if !sl.Chunked {
			return true, nil
		}
		if err := sl.Load(contents.Reader(s.chunks, v)); err != nil && !errors.Is(err, ErrCorrupt) {
			return false, err
		}
		for _, id := range sl.Chunks {
			ids[id] = true
		}
		return true, nil
	})
	return ids, err
}
