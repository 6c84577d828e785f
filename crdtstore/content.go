package crdtstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/alarmcode"
)

// Content reads the value of an item that was read with its value. A large value is read chunk by chunk: only one is in
// memory at a time, and each is checked before any of its bytes are returned. The caller has to close the reader. It
// fails with ErrNotFound if the version was dropped since, and with ErrCorrupt if a chunk is lost; the chunk is then
// fetched again.
func (s *Store) Content(i *Item) io.ReadCloser {
	if i.Damaged {
		return unreadable{i.Path}
	}
	if i.Chunks == nil {
		return io.NopCloser(bytes.NewReader(i.Value))
	}
	refs := chunks.Refs(s.network.PathKey(i.Path), i.Chunks)
	s.chunks.Pin(refs)
	return &content{s: s, slot: view.Slot{Version: i.Version, Path: i.Path}, left: refs, pins: refs}
}

// content reads chunks in order.
type content struct {
	s    *Store
	slot view.Slot // whose value it is
	left []chunks.Ref
	pins []chunks.Ref
	buf  []byte // the unread rest of the present chunk
	room []byte // the memory of that chunk, for the next one
}

func (c *content) Read(p []byte) (int, error) {
	for len(c.buf) == 0 {
		if len(c.left) == 0 {
			return 0, io.EOF
		}
		ref := c.left[0]
		seemedIntact := c.s.chunks.Has(ref.Path, ref.ID)
		data, err := c.s.chunks.Get(ref, c.room)
		if seemedIntact && errors.Is(err, chunks.ErrLost) {
			c.checkRest()
		}
		if err != nil {
			return 0, c.s.lost(&c.slot, ref, err)
		}
		c.buf, c.room, c.left = data, data, c.left[1:]
	}
	n := copy(p, c.buf)
	c.buf = c.buf[n:]
	return n, nil
}

// checkRest reads the chunks after a lost one, so that all damaged ones are fetched again at once, and not one with each read.
func (c *content) checkRest() {
	for _, ref := range c.left[1:] {
		c.room, _ = c.s.chunks.Get(ref, c.room) // it sets a damaged one aside
	}
}

// WriteTo spares io.Copy a buffer.
func (c *content) WriteTo(w io.Writer) (total int64, err error) {
	for {
		n, err := w.Write(c.buf)
		total += int64(n)
		c.buf = c.buf[n:]
		if err != nil {
			return total, err
		}
		_, err = c.Read(nil)
		if errors.Is(err, io.EOF) {
			return total, nil
		}
		if err != nil {
			return total, err
		}
	}
}

func (c *content) Close() error {
	c.s.chunks.Unpin(c.pins)
	c.pins = nil
	return nil
}

// lost reports a chunk that a reader of a slot did not get, and has it fetched again. The present rows decide whether
// that is damage: the version may have been dropped since, or the chunk may not have come yet.
func (s *Store) lost(sl *view.Slot, chunk chunks.Ref, cause error) error {
	if !errors.Is(cause, chunks.ErrLost) {
		return fmt.Errorf("read %s: %w", sl.Path, cause)
	}
	v := s.kv.View()
	now, err := contents.LoadSlot(s.chunks, v, chunk.Path, sl.Version)
	v.Close()
	if err != nil {
		return fmt.Errorf("read %s: %w", sl.Path, err)
	}
	if now == nil || !slices.Contains(now.Chunks, chunk.ID) {
		return fmt.Errorf("%s: version %s is gone: %w", sl.Path, sl.Version, ErrNotFound)
	}
	if !errors.Is(cause, chunks.ErrMissing) || !now.Lacking && !s.loop.Wants.Has(chunk.Path, sl.Version) {
		s.chunks.CheckAll(chunk.Path, now.Chunks) // whatever took this file may have taken others
		s.alarm(alarmcode.Corrupt, "a part of the value of "+sl.Path+" is damaged or missing in data_dir/chunks; it is fetched again from the other agents")
	}
	s.loop.Wants.LookAgain(missing.Look{Path: chunk.Path, Version: sl.Version})
	s.loop.Wake()
	return fmt.Errorf("read %s: %w: %w", sl.Path, ErrCorrupt, cause)
}

// Reuse prepares the value of an item for another write of its path, without reading it. It fails with ErrNotFound if
// the version was dropped since, and with ErrCorrupt if a chunk is lost.
func (s *Store) Reuse(i *Item) (*Upload, error) {
	if i.Damaged {
		return nil, errDamaged(i.Path)
	}
	u := s.chunks.NewUpload(i.Path)
	u.Value = i.Value
	if i.Chunks == nil {
		return u, nil
	}
	u.List.Size = uint64(i.Size)
	for _, ref := range chunks.Refs(s.network.PathKey(i.Path), i.Chunks) {
		u.Add(ref)
		if !s.chunks.Check(ref) {
			u.Close()
			return nil, s.lost(&view.Slot{Version: i.Version, Path: i.Path}, ref, chunks.ErrMissing)
		}
	}
	return u, nil
}
