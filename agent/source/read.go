package source

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// This file reads values for a mirror, which first lists the paths below its prefix, and then fetches the contents that it lacks.

// parallelFetches is how many values Fetch downloads at the same time.
const parallelFetches = 16

// List implements mirror.Source. It calls fn for each path below a prefix, without the content. The cursor names the state of the store
// that was listed, and Watch continues from it.
func (s Source) List(ctx context.Context, prefix string, fn func(mirror.File) error) (string, error) {
	cursor, err := s.agent().Entries(ctx, &apiv1.ListRequest{Prefix: prefix}, func(e *apiv1.Entry) error {
		f, err := fileOf(e)
		if err != nil {
			return err
		}
		return fn(f)
	})
	if _, ok := errors.AsType[*connect.Error](err); ok {
		err = api.ErrorOf(err) // the API's own error reads better in the log
	}
	return cursor, s.markDenial(ctx, prefix, err)
}

// Fetch implements mirror.Source. It calls fn with the content of each version, where the zero version means the current one. It
// leaves out the versions that the agent no longer has.
//
// Small values in their current version come in lists, many with one call. Large values and earlier versions need a download each.
func (s Source) Fetch(ctx context.Context, versions map[string]record.Version, fn func(mirror.File, io.Reader) error) error {
	delivered := map[string]bool{}
	paths := slices.Sorted(maps.Keys(versions)) // the store reads neighbouring paths faster
	for some := range slices.Chunk(paths, api.MaxListed) {
		_, err := s.agent().Entries(ctx, &apiv1.ListRequest{Paths: some, Values: true}, func(e *apiv1.Entry) error {
			f, err := fileOf(e)
			wanted := versions[f.Path]
			isOther := !wanted.IsZero() && wanted != f.Version
			if err != nil || e.GetLarge() || isOther {
				return err // without an error, a download follows
			}
			delivered[f.Path] = true
			return fn(f, bytes.NewReader(e.GetValue()))
		})
		if err != nil {
			return err
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelFetches)
	var calling sync.Mutex // keeps the downloads from calling fn concurrently
	for _, path := range paths {
		if delivered[path] {
			continue
		}
		v := versions[path]
		g.Go(func() error {
			e, content, err := s.agent().Download(ctx, path, kv.VersionText(v))
			if err == nil {
				defer content.Close() //nolint:errcheck // read only
			}
			calling.Lock()
			defer calling.Unlock()
			if err := ctx.Err(); err != nil {
				return err
			}
			switch code := kv.CodeOf(err); {
			case code == api.CodeNotFound:
				return nil
			case !v.IsZero() && (code == api.CodeBadRequest || code == api.CodeDenied):
				return nil // that version has expired, or the caller may not read the history
			case code == api.CodeCorrupt || code == api.CodeInternal:
				return fn(mirror.File{Path: path}, mirror.Unreadable{Err: err}) // the other paths can be read
			case err != nil:
				return err
			}
			f, err := fileOf(e)
			if err != nil {
				return err
			}
			return fn(f, content)
		})
	}
	return g.Wait()
}
