package staging

import (
	"context"
	"errors"
	"slices"

	"syncagent/agent/rollout"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// errRestart ends a watch of the store after which all paths may show something else.
var errRestart = errors.New("a rollout changed")

// Watch is that of the store. When a rollout changes, the present state comes anew, after an EventReset.
func (s Store) Watch(ctx context.Context, o crdtstore.WatchOptions, fn func(crdtstore.Event) error) error {
	if s.files == nil {
		return s.watchRenewed(ctx, o, fn)
	}
	inner := o
	inner.Rollouts, inner.Prefixes = true, slices.Clone(o.Prefixes)
	for _, prefix := range o.Prefixes {
		for _, above := range prefixesOf(prefix) {
			if above != prefix {
				inner.Prefixes = append(inner.Prefixes, record.RolloutDir(above))
			}
		}
	}
	for {
		if inner.Since == "" {
			var err error
			inner.Since, err = s.present(o, fn)
			if err != nil {
				return err
			}
		}
		begun := false // a write whose last event has not come
		err := s.watchRenewed(ctx, inner, func(e crdtstore.Event) error {
			_, _, ofRollout := record.CutRollout(e.Item.Path)
			switch {
			case e.Type == crdtstore.EventReset, rollout.Steers(e.Item.Path), ofRollout && begun && !e.More:
				return errRestart
			case ofRollout:
				return nil
			}
			begun = e.More
			return fn(e)
		})
		if !errors.Is(err, errRestart) {
			return err
		}
		if err := fn(crdtstore.Event{Type: crdtstore.EventReset}); err != nil {
			return err
		}
		inner.Since = ""
	}
}

// present reports what files show now, and returns the cursor of that state.
func (s Store) present(o crdtstore.WatchOptions, fn func(crdtstore.Event) error) (cursor string, err error) {
	n, err := s.Snapshot()
	if err != nil {
		return "", err
	}
	defer n.Close()
	for i, prefix := range o.Prefixes {
		err := n.List(prefix, o.Values, func(item crdtstore.Item) error {
			if record.AnyCovers(o.Prefixes[:i], item.Path) {
				return nil // reported already
			}
			return fn(crdtstore.Event{Type: crdtstore.EventPut, Item: item})
		})
		if err != nil {
			return "", err
		}
	}
	return n.Cursor(), fn(crdtstore.Event{Type: crdtstore.EventSynced, Cursor: n.Cursor()})
}
