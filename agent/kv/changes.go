package kv

import (
	"errors"
	"fmt"

	"syncagent/crdtstore"
	"syncagent/internal/record"
)

var errChangesUnknown = fmt.Errorf("%w: the changes after it are not known one by one; list all", crdtstore.ErrBadCursor)

// changed calls fn for the paths that have changed after a cursor of the store, if they lie at or below one of the prefixes or if there are none.
func (b *Reading) changed(cursor string, prefixes []string, values bool, fn func(crdtstore.Item) error) error {
	wanted := map[string]bool{"/": len(prefixes) == 0}
	for _, prefix := range prefixes {
		clean, err := record.CleanPrefix(prefix)
		if err != nil {
			return err
		}
		wanted[clean] = true
	}
	paths, err := b.Snapshot.ChangedAfter(cursor)
	if err != nil {
		return err
	}
	for _, path := range paths {
		if _, _, ok := record.CutRollout(path); ok {
			return errChangesUnknown // a rollout changes what files show at other paths
		}
		if !record.Covers(b.Prefix, path) || !below(wanted, path) || b.hidden(path) {
			continue
		}
		item, err := b.Get(path, values)
		if errors.Is(err, crdtstore.ErrNotFound) {
			item = crdtstore.Item{Path: path, Deleted: true}
		} else if err != nil {
			return err
		}
		if err := fn(item); err != nil {
			return err
		}
	}
	return nil
}

func below(prefixes map[string]bool, path string) bool {
	for prefix := range record.Prefixes(path) {
		if prefixes[prefix] {
			return true
		}
	}
	return false
}
