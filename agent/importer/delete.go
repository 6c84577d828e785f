package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/internal/record"
)

// below calls fn for the paths of the store that an import can replace. Before that it calls judge, unless that is nil, with what the
// list lacks.
func (i *Importer) below(ctx context.Context, judge func(*apiv1.Gaps) error, fn func(path string)) error {
	if i.stored != nil { // ReadStored has judged the gaps
		for _, path := range slices.Sorted(maps.Keys(i.stored.values)) {
			fn(path)
		}
		return nil
	}
	request := &apiv1.ListRequest{Prefix: i.prefix, Names: true}
	if judge != nil {
		request = i.checkedNames()
	}
	cursor, err := i.Agent.CheckedEntries(ctx, request, judge, func(e *apiv1.Entry) error {
		if i.covers(e.GetPath()) {
			fn(e.GetPath())
		}
		return nil
	})
	i.intent.cursor = cmp.Or(i.intent.cursor, cursor)
	return err
}

// gone returns the paths that the store had at the start and still has, and that the input neither has nor has skipped. Registrations
// are not among them: they belong to their hosts.
func (i *Importer) gone(ctx context.Context, c *census, skipped []string) (paths []string, err error) {
	if c.kept == len(c.stored) {
		return nil, nil
	}
	err = i.below(ctx, nil, func(path string) {
		if c.lacks(path) && !record.AnyCovers(skipped, path) {
			paths = append(paths, path)
		}
	})
	if err != nil {
		return nil, err
	}
	return i.withoutRegistrations(ctx, paths)
}

// withoutRegistrations has to ask the agent, because a list of names does not show which paths are registrations.
func (i *Importer) withoutRegistrations(ctx context.Context, paths []string) ([]string, error) {
	if i.stored != nil {
		return slices.DeleteFunc(paths, func(path string) bool { return i.stored.values[path].registration }), nil
	}
	registered := map[string]bool{}
	for some := range slices.Chunk(paths, batch.MaxPaths) {
		_, err := i.Agent.Entries(ctx, &apiv1.ListRequest{Prefix: i.prefix, Paths: some}, func(e *apiv1.Entry) error {
			if e.GetRegistration() {
				registered[e.GetPath()] = true
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(paths, func(path string) bool { return registered[path] }), nil
}

// deleteRest deletes the paths that are gone.
func (i *Importer) deleteRest(ctx context.Context) error {
	gone, err := i.gone(ctx, &i.census, i.skipped)
	if err == nil && len(gone) > 0 {
		err = cmp.Or(i.skipUnseen(gone), i.sendPending(ctx, false))
		gone = slices.DeleteFunc(gone, func(path string) bool { return record.AnyCovers(i.skipped, path) }) // also a file that the agent has refused
	}
	if err != nil {
		return err
	}
	i.held = i.refusesDelete(gone)
	if i.held != nil && !i.previews {
		return i.held
	}
	if err := i.checkGone(gone); err != nil {
		return err
	}
	for _, path := range gone {
		i.report.Deleted++
		i.rehearseDelete(path)
		if i.Differ != nil {
			err = i.Differ.Delete(ctx, path, i.sheltered)
		} else {
			err = i.Writer.Change(ctx, "delete", path, 0, batch.DeleteOp(path))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// refusesDelete returns why an input that has been read to its end may not delete these paths, or nil.
func (i *Importer) refusesDelete(gone []string) error {
	switch {
	case len(gone) == 0:
	case i.mayBeCut():
		return errMayBeCut(gone)
	case i.empty && i.stream:
		return api.Errorf("held", "the input has no values, so --delete deletes none of the %d paths", len(gone)).
			WithHint("to delete them, use `syncagent rm -r PREFIX`")
	case i.empty && !i.Yes:
		return api.Errorf("held", "the directory has no files: --delete would delete all %d paths", len(gone)).
			WithHint("to delete them, add -y")
	}
	return nil
}

func (i *Importer) mayBeCut() bool { return i.endless != nil && i.endless() }

func errMayBeCut(gone []string) error {
	return api.Errorf("held", "the input is a pipe, and its format has no end marker, so it may have broken off: --delete would remove %s, first %s",
		api.Counted(len(gone), "path"), gone[0]).
		WithHint("write it to a file first, or pipe a tar file, as from `syncagent export PREFIX - --format tar`; to take the risk, add --trust-pipe")
}

// hashOf returns what an import remembers of a path.
func hashOf(path string) [16]byte {
	sum := sha256.Sum256([]byte(path))
	return [16]byte(sum[:16])
}
