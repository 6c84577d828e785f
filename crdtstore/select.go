package crdtstore

import (
	"strings"

	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// Selection describes a part of a list.
type Selection struct {
	Prefix     string
	Exact      bool   // only Prefix itself
	StartsWith string // only the paths that begin with this text
	// Depth limits the paths that are more than so many segments below Prefix: the first one stands for all that record.Fold puts
	// together, and may have only path and version. Zero: no limit.
	Depth int
	Sees  func(path string) bool // false leaves a path out

	Deleted bool // list what Snapshot.Deleted lists
	Names   bool // items need only path and version
	Values  bool
}

// Select calls fn for a part of a list, in the order of paths. It skips the rows that Depth and StartsWith leave out, so its cost follows
// its result.
func (n *Snapshot) Select(q Selection, fn func(Item) error) error {
	want := func(path string, shown schema.Shown) bool {
		if q.Deleted {
			return n.gone(path, shown) && q.Sees(path)
		}
		return shown.Visible && q.Sees(path)
	}
	scan := func(row rowFunc) error { return n.selectRows(q, want, row) }
	if q.Names && !n.judge {
		return scan(func(path string, shown schema.Shown) error { return fn(Item{Path: path, Version: shown.Version}) })
	}
	load := func(l *listed) (*Item, error) {
		switch {
		case !n.judge && record.Fold(q.Prefix, l.path, q.Depth) != "":
			return &Item{Path: l.path, Version: l.shown.Version, Deleted: q.Deleted}, nil
		case q.Deleted:
			return n.deletion(l)
		}
		return n.shownItem(l, q.Values)
	}
	last := "" // the prefix for which the last item stands
	return n.eachOf(scan, func(string, schema.Shown) bool { return true }, n.findShown, load, func(i Item) error {
		folded := record.Fold(q.Prefix, i.Path, q.Depth)
		if folded != "" && folded == last {
			return nil
		}
		last = folded
		return fn(i)
	})
}

// selectRows calls fn for the wanted rows of a selection. While the rows are being judged again, a row does not tell whether its path
// shows anything, so it cannot stand for others.
func (n *Snapshot) selectRows(q Selection, want func(string, schema.Shown) bool, fn rowFunc) error {
	if q.Prefix != "/" && strings.HasPrefix(q.Prefix, q.StartsWith) {
		shown, ok, err := schema.ReadShown(n.view, q.Prefix)
		if ok && want(q.Prefix, shown) {
			err = fn(q.Prefix, shown)
		}
		if err != nil {
			return err
		}
	}
	if q.Exact {
		return nil
	}
	begin := record.Join(q.Prefix, "")
	if strings.HasPrefix(q.StartsWith, begin) {
		begin = q.StartsWith
	} else if !strings.HasPrefix(begin, q.StartsWith) {
		return nil
	}
	for next := begin; next != ""; {
		start := schema.ShownKey(next)
		next = ""
		err := n.view.Scan(schema.ShownKey(begin), start, false, func(k, value []byte) (bool, error) {
			path := string(k[1:])
			shown, err := schema.DecodeShown(value)
			if err != nil || record.HiddenBelow(q.Prefix, path) || !want(path, shown) {
				return true, err
			}
			if folded := record.Fold(q.Prefix, path, q.Depth); folded != "" && !n.judge {
				next = strings.TrimSuffix(folded, "/") + "0" // the byte after the slash
			}
			return next == "", fn(path, shown)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
