package mirror

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// fetcher reads from the source. Its exported methods are those of step.Directory, whose comments say what they do.
type fetcher struct {
	site
}

// fetch calls fn for items with what the source has of their versions, and returns those that it does not have any more.
func (fe *fetcher) fetch(ctx context.Context, items []plan.Item, fn func(i plan.Item, f File, r io.Reader) error) (gone map[string]plan.Item, err error) {
	gone = make(map[string]plan.Item, len(items))
	versions := make(map[string]record.Version, len(items))
	for _, i := range items {
		abs := fe.o.absolute(i.Path)
		gone[abs], versions[abs] = i, i.Desired.Version
	}
	err = fe.src.Fetch(ctx, versions, func(f File, r io.Reader) error {
		i, asked := gone[f.Path]
		damaged := f.Version.IsZero()
		if !asked || (f.Version != i.Desired.Version && !damaged) {
			return nil
		}
		delete(gone, f.Path)
		return fn(i, f, fe.work.Reader(r))
	})
	if err != nil {
		return nil, fmt.Errorf("fetch files: %w", err)
	}
	return gone, nil
}

// hashContent returns the hash and the size of a value. Most are small, and io.Copy would allocate 32 KiB for each.
func hashContent(r io.Reader) (plan.Hash, int64, error) {
	sum := sha256.New()
	size, err := io.CopyBuffer(sum, r, make([]byte, 2<<10))
	return plan.Hash(sum.Sum(nil)), size, err
}

// SameContent returns the paths of the items whose file has the content that the source has.
func (fe *fetcher) SameContent(ctx context.Context, items []plan.Item) (layout.Set, error) {
	same := layout.Set{}
	items = slices.DeleteFunc(slices.Clone(items), func(i plan.Item) bool { return i.OnDisk.Kind != plan.Regular })
	for some := range slices.Chunk(items, chunkFiles) {
		_, err := fe.fetch(ctx, some, func(i plan.Item, _ File, r io.Reader) error {
			hash, n, err := hashContent(r)
			if err != nil {
				return fe.todo.fail(i.Path, err)
			}
			i.Base, i.HasBase = plan.Base{Hash: hash, Size: n}, true
			if err := fe.dir.files().Observe(&i); err != nil {
				return fe.todo.fail(i.Path, err)
			}
			if i.OnDisk.Kind == plan.Regular && i.OnDisk.SameAsBase {
				same[i.Path] = true
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return same, nil
}

func (fe *fetcher) Causes(ctx context.Context, versions map[string]record.Version) (map[string]step.Cause, error) {
	if len(versions) == 0 {
		return map[string]step.Cause{}, nil
	}
	absences, err := fe.src.Absences(ctx, versions)
	if err == nil {
		err = fe.checkStillDenied(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("ask for what is gone below %s: %w", fe.o.Prefix, err)
	}
	causes := make(map[string]Absence, len(absences)) // the caller may add to it
	maps.Copy(causes, absences)
	return causes, nil
}

func (fe *fetcher) Present(ctx context.Context) (step.Values, error) {
	now := step.Values{}
	_, err := fe.src.List(ctx, fe.o.Prefix, func(f File) error {
		fe.work.Step()
		now[f.Path] = f.Version
		return nil
	})
	return now, err
}

func (fe *fetcher) Describe(ctx context.Context, versions map[string]record.Version) (map[string]plan.Desired, error) {
	var items []plan.Item
	for path, v := range versions {
		items = append(items, plan.Item{Path: path, Desired: plan.Desired{Version: v}})
	}
	found := map[string]plan.Desired{}
	for some := range slices.Chunk(items, chunkFiles) {
		_, err := fe.fetch(ctx, some, func(i plan.Item, f File, _ io.Reader) error {
			if !f.Version.IsZero() { // else it is damaged
				found[i.Path] = fe.o.desiredOf(f)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (fe *fetcher) Lifetimes(ctx context.Context, versions map[string]record.Version) (map[string]step.Lifetime, error) {
	source, ok := fe.src.(Renewer)
	if !ok || len(versions) == 0 {
		return map[string]Lifetime{}, nil
	}
	lifetimes, err := source.Lifetimes(ctx, versions)
	if err != nil {
		return nil, fmt.Errorf("ask when values expire: %w", err)
	}
	return lifetimes, nil
}
