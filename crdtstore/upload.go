package crdtstore

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"golang.org/x/sync/errgroup"

	"syncagent/crdtstore/chunks"
	"syncagent/internal/record"
)

const (
	uploadsAtOnce = 32  // more wait
	chunksAtOnce  = 128 // being stored by all uploads: 32 MiB
	chunkWriters  = 16  // per upload
)

// defaultMaxValue is the limit until LimitValues sets another.
const defaultMaxValue = 64 << 20

// LimitValues sets the size in bytes of the largest value that Upload takes. It does not apply to what other agents
// wrote.
func (s *Store) LimitValues(bytes int64) { s.maxValue.Store(bytes) }

// ValueLimit returns the size that LimitValues has set.
func (s *Store) ValueLimit() int64 { return s.maxValue.Load() }

// Upload reads a value to its end and stores its chunks, for writes of this path. The caller has to close the result.
// Errors: ErrTooLarge, ErrDiskFull, and those of r.
func (s *Store) Upload(ctx context.Context, path string, r io.Reader) (*Upload, error) {
	limit := s.maxValue.Load()
	select {
	case s.uploads <- struct{}{}:
		defer func() { <-s.uploads }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	u := s.chunks.NewUpload(path)
	in := bufio.NewReaderSize(io.LimitReader(r, limit+1), 4096)
	chunk, err := record.ReadChunk(in)
	if err == nil {
		if _, last := in.Peek(1); errors.Is(last, io.EOF) {
			u.Value = chunk
			u.Key.Add(chunk)
		} else {
			err = s.storeChunks(ctx, u, chunk, in)
		}
	}
	if err == nil && u.Size() > limit {
		err = fmt.Errorf("%w: the value of %s has more than %d bytes, which is limits.value", ErrTooLarge, path, limit)
	}
	if err != nil {
		u.Close()
		return nil, err
	}
	return u, nil
}

// storeChunks stores the first chunk and all that follow. Several are stored at the same time: each waits for the disk, and
// chunks that come together are synced together.
func (s *Store) storeChunks(ctx context.Context, u *Upload, chunk []byte, in io.Reader) error {
	writers, failing := errgroup.WithContext(ctx)
	writers.SetLimit(chunkWriters)
	key := s.network.PathKey(u.Path)
	var err error
	for err == nil && len(chunk) > 0 && failing.Err() == nil {
		err = s.loop.CheckRoom()
		if err != nil {
			break
		}
		data, ref := chunk, chunks.Ref{Path: key, ID: record.ChunkID(chunk)}
		u.Add(ref)
		u.Key.Add(chunk)
		u.List.Size += uint64(len(chunk))
		select {
		case s.storing <- struct{}{}:
		case <-failing.Done(): // the caller has gone, or a chunk could not be stored
			return cmp.Or(writers.Wait(), failing.Err())
		}
		writers.Go(func() error {
			defer func() { <-s.storing }()
			return s.storeChunk(ref, data)
		})
		chunk, err = record.ReadChunk(in)
	}
	if failed := writers.Wait(); failed != nil {
		return failed
	}
	return errors.Join(err, ctx.Err())
}
