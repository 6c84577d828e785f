package crdtstore

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Write stores operations as one atomic write and returns its version (index 0) once it is durable here. Errors:
// *record.PathError, ErrTooLarge, ErrNoPolicy, ErrFormat, ErrDenied, ErrNotFound, ErrPrecondition, ErrDiskFull,
// ErrClosed, and those of filemode.Refusal. If ctx ends first, the write may or may not have happened.
func (s *Store) Write(ctx context.Context, ops []Op) (record.Version, error) {
	v, err := s.writeOnce(ctx, ops)
	if errors.Is(err, apply.ErrAskMode) {
		return s.writeWithModes(ctx, ops)
	}
	return v, err
}

func (s *Store) writeOnce(ctx context.Context, ops []Op) (record.Version, error) {
	req, err := s.loop.NewWrite(ops)
	if err != nil {
		return record.Version{}, err
	}
	return s.write(ctx, req)
}

// write sends a request to the apply loop, and waits for the answer.
func (s *Store) write(ctx context.Context, req *apply.Write) (record.Version, error) {
	if err := s.loop.Submit(ctx, req); err != nil {
		return record.Version{}, err
	}
	return s.loop.Committed(ctx, req)
}

// Written is the outcome of one write of WriteEach.
type Written = apply.Written

// WriteEach is Write for several independent writes: each succeeds or fails alone. They reach the apply loop at the same moment, so
// they usually share one block and one sync.
func (s *Store) WriteEach(ctx context.Context, writes [][]Op) []Written {
	out, reqs := make([]Written, len(writes)), make([]*apply.Write, len(writes))
	for i, ops := range writes {
		reqs[i], out[i].Err = s.loop.NewWrite(ops)
	}
	for i, req := range reqs { // not in the loop above: the first write would be committed while the others are hashed
		if out[i].Err == nil {
			out[i].Err = s.loop.Submit(ctx, req)
		}
	}
	var asking sync.WaitGroup
	for i, req := range reqs {
		if out[i].Err == nil {
			out[i].Version, out[i].Err = s.loop.Committed(ctx, req)
		}
		if errors.Is(out[i].Err, apply.ErrAskMode) {
			asking.Go(func() { out[i].Version, out[i].Err = s.writeWithModes(ctx, writes[i]) })
		}
	}
	asking.Wait()
	return out
}

// RelayIf publishes a write that a client signed with its own key, with its entries in the order of its slots, and
// returns its version once it is durable here. This agent cannot change the write: the signature covers everything. The
// chunks of large values must be here. A write that is held already is a success.
//
// If conditions is not nil, it has an operation for each slot, whose conditions must hold. Of the rest of an operation only Past
// counts: the write may be older than the version in IfVersion.
//
// Errors are those of Write. ErrDenied judges the author, not this agent. ErrPrecondition means that the write would
// not win over what this agent shows, or is dated too far ahead: ask HLCFor and sign again.
func (s *Store) RelayIf(ctx context.Context, w *record.Write, entries [][]byte, conditions []Op) (record.Version, error) {
	req, err := s.loop.NewRelay(w, entries, conditions)
	if err != nil {
		return record.Version{}, err
	}
	return s.write(ctx, req)
}

// HLCFor returns the time with which to sign a write of these paths: above everything that this agent knows of them.
func (s *Store) HLCFor(paths []string) (record.HLC, error) {
	n, err := s.Snapshot()
	if err != nil {
		return 0, err
	}
	defer n.Close()
	hlc := record.HLCFromMilli(n.peak)
	for _, path := range paths {
		slots, err := n.slots(s.network.PathKey(path))
		if err != nil {
			return 0, err
		}
		if top := view.Highest(slots, n.rules()); top != nil {
			hlc = max(hlc, top.Version.HLC.Next())
		}
		floor, _ := n.erasures.Floor(s.network.PathKey(path))
		hlc = max(hlc, floor.HLC.Next())
	}
	return hlc, nil
}

// RequestScrub makes the next start rewrite the store, so that its files hold nothing that was deleted. It fails with ErrPrecondition if
// the directory of the rows is a symbolic link or a mount point.
func (s *Store) RequestScrub() error {
	if s.purging.rows != nil {
		if err := schema.CheckRenamable(filepath.Join(s.dir, "store")); err != nil {
			return fmt.Errorf("%w: %w", ErrPrecondition, err)
		}
	}
	if err := s.loop.RunTask(context.Background(), (*apply.Turn).RequestScrub); err != nil {
		return err
	}
	return s.loop.Sync()
}
