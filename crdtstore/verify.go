package crdtstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/sync/pause"
)

const (
	// verifyEvery is how often a running store is read as a whole, at most. Damage has to be found while other agents
	// still have the data. A start reads the rows before anything else.
	verifyEvery = 24 * time.Hour
	// verifySoon is how often it is read while a part of a value is lost.
	verifySoon = time.Hour
	// verifyShare: reading chunks takes one part in so many of the time.
	verifyShare = 5
	// verifyAtOnce is how many slots are read from one view.
	verifyAtOnce = 1024
)

// keepVerified verifies rows and chunks from time to time until ctx ends. It returns an error if a row is damaged. Damaged
// chunks are fetched again.
func (s *Store) keepVerified(ctx context.Context) error {
	for every := verifyEvery; ; {
		if !pause.For(ctx, every-rand.N(every/4)) {
			return nil
		}
		if err := s.kv.Verify(ctx); errors.Is(err, ErrCorrupt) {
			return err
		} else if err != nil && ctx.Err() == nil {
			s.log.Warn("not all rows were verified", "error", err)
		}
		if err := s.verifyEntries(ctx); errors.Is(err, ErrCorrupt) {
			return err
		} else if err != nil && ctx.Err() == nil {
			s.log.Warn("not all entries were verified", "error", err)
		}
		every = verifyEvery
		lost, err := s.verifyChunks(ctx)
		if err != nil && ctx.Err() == nil {
			s.log.Warn("not all chunks were verified", "error", err)
		}
		if lost > 0 {
			every = verifySoon
		}
	}
}

// verifyEntries reads the entries of all slots that lie in segments. It fails with ErrCorrupt if one does not have its ID.
func (s *Store) verifyEntries(ctx context.Context) error {
	for next := []byte{'s'}; next != nil; {
		began := time.Now()
		v, from, n := s.kv.View(), next, 0 // a view for each part: dropped rows stay as long as one is open
		next = nil
		err := schema.ScanSlots(v, nil, from, false, func(k []byte, sl *view.Slot) (bool, error) {
			n++
			if n > verifyAtOnce {
				next = bytes.Clone(k)
				return false, nil
			}
			if sl.State != view.Elsewhere {
				return true, nil
			}
			return true, sl.Load(contents.Reader(s.chunks, v))
		})
		v.Close()
		if err != nil {
			return err
		}
		if !pause.For(ctx, (verifyShare-1)*time.Since(began)) {
			return ctx.Err()
		}
	}
	return nil
}

// storedValue is a large value that is verified.
type storedValue struct {
	*view.Slot
	refs  []chunks.Ref
	shown bool
}

// verifyChunks reads all chunks and returns how many are lost. Damaged ones are set aside and fetched again. A value
// that was torn before and still is raises an alarm. A pass that finds none ends it.
func (s *Store) verifyChunks(ctx context.Context) (lost int, err error) {
	values, err := s.largeValues()
	if err != nil {
		return 0, err
	}
	var hopeless []string
	var buf []byte
	for _, v := range values {
		before := lost
		for _, ref := range v.refs {
			if !s.chunks.Used(ref) {
				continue // dropped meanwhile
			}
			began := time.Now()
			data, err := s.chunks.Get(ref, buf)
			if errors.Is(err, chunks.ErrLost) {
				err = s.lost(v.Slot, ref, err) // raises the alarm
			}
			switch {
			case errors.Is(err, ErrNotFound): // dropped meanwhile
			case errors.Is(err, ErrCorrupt):
				lost++
			case err != nil:
				return lost, err
			default:
				buf = data
			}
			if !pause.For(ctx, (verifyShare-1)*time.Since(began)) {
				return lost, ctx.Err()
			}
		}
		if v.Torn && v.shown && lost > before {
			hopeless = append(hopeless, v.Path)
		}
	}
	s.alarmUnreadable(hopeless)
	return lost, nil
}

// alarmTorn raises the alarm for everything that is shown and torn, until verifyChunks knows better.
func (s *Store) alarmTorn() error {
	values, err := s.largeValues()
	var torn []string
	for _, v := range values {
		if v.Torn && v.shown {
			torn = append(torn, v.Path)
		}
	}
	if err == nil {
		s.alarmUnreadable(torn)
	}
	return err
}

func (s *Store) alarmUnreadable(paths []string) {
	before := s.unreadable.Swap(len(paths) > 0)
	switch {
	case len(paths) > 0:
		s.alarm("value-lost", fmt.Sprintf("%d large values cannot be read: parts are damaged or missing here, and no agent has sent them; the first is %s",
			len(paths), paths[0]))
	case before:
		s.alarm("value-lost", "")
	}
}

// largeValues returns the values whose chunks have all come.
func (s *Store) largeValues() (values []storedValue, err error) {
	v := s.kv.View()
	defer v.Close()
	err = v.Scan([]byte{'k'}, nil, false, func(k, _ []byte) (bool, error) {
		sl, err := contents.NamedSlot(s.chunks, v, k)
		if err != nil || sl.Lacking {
			return err == nil, err
		}
		shown, err := shows(v, sl)
		values = append(values, storedValue{sl, chunks.Refs(sl.PathKey(), sl.Chunks), shown})
		return err == nil, err
	})
	return values, err
}

// shows reports whether a path shows this slot.
func shows(v disk.View, sl *view.Slot) (bool, error) {
	row, ok, err := v.Get(schema.ShownKey(sl.Path))
	if err != nil || !ok {
		return false, err
	}
	shown, err := schema.DecodeShown(row)
	return shown.Version == sl.Version, err
}
