package compact

import (
	"context"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// dropRenewals drops the expired renewals that would otherwise go within the hour, from the paths with many slots that count.
// A compaction that somebody has asked for begins with it.
func (c *Compactor) dropRenewals(ctx context.Context, do Run, counts func(*view.Slot) bool) error {
	paths, err := c.renewedPaths(ctx, counts)
	if err != nil {
		return err
	}
	c.begin(Progress{Doing: "dropping expired renewals", Unit: "paths", Total: int64(len(paths))})
	for _, path := range paths {
		if err := do(func(t *apply.Turn) error { return t.Review(path) }); err != nil {
			return err
		}
		c.count()
	}
	return nil
}

func anySlot(*view.Slot) bool { return true }

// renewedPaths returns the paths that may hold more versions with a TTL than the history keeps of a run.
func (c *Compactor) renewedPaths(ctx context.Context, counts func(*view.Slot) bool) (paths []record.Tag, err error) {
	const kept = view.KeepNewest + 1 // and a stub
	v := c.loop.DB.View()
	defer v.Close()
	c.begin(Progress{Doing: "measuring", Unit: "rows"})
	var path record.Tag
	versions := 0
	err = schema.ScanSlots(v, nil, nil, false, func(_ []byte, s *view.Slot) (bool, error) {
		c.count()
		if s.PathKey() != path {
			path, versions = s.PathKey(), 0
		}
		if versions <= kept && counts(s) && mayExpire(s) {
			versions++
			if versions > kept {
				paths = append(paths, path)
			}
		}
		return true, ctx.Err()
	})
	return paths, err
}

// mayExpire reports whether a slot holds a value that may have a TTL. It reads no segment.
func mayExpire(s *view.Slot) bool {
	if s.State != view.Held {
		return s.State == view.Elsewhere
	}
	e, err := record.ParseEntry(s.Data)
	return err == nil && e.Expires != 0
}
