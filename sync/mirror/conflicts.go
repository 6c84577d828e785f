package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"syncagent/internal/conflict"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/plan"
)

// collectEvery is the least time between two questions for the conflicts that the store has noticed.
const collectEvery = time.Second

// conflicts finds the losers of a mirror in ModeBoth, has them saved, and tells the agent; see package conflict. It never decides who wins.
type conflicts struct {
	site
	fetcher *fetcher
	rescuer *rescuer

	off       bool                   // the mirror has another mode, or no agent that reports conflicts
	collected time.Time              // when it was asked last
	failing   bool                   // the last collection has failed, and the log says so
	handled   map[string]conflict.ID // the last clash of each path: every pass meets it again while its write waits or fails
}

func newConflicts(at site, sink Sink, f *fetcher) *conflicts {
	return &conflicts{
		site: at, fetcher: f, rescuer: &rescuer{site: at, sink: sink, fetcher: f},
		off: at.o.Mode != ModeBoth || at.o.Conflicts == nil, handled: map[string]conflict.ID{},
	}
}

// clash is a conflict with a local change that is not published yet.
type clash struct {
	conflict.Conflict
	item plan.Item
}

// clashOf returns the conflict between an item's local change and a version of the source.
func (at *site) clashOf(i plan.Item, other record.Version, kind conflict.Kind, ownLost bool) clash {
	id := conflict.ID{Path: at.o.absolute(i.Path), Other: other, OwnLost: ownLost}
	return clash{conflict.Conflict{ID: id, Kind: kind}, i}
}

func (c *conflicts) ask(ctx context.Context, r conflict.Request) ([]conflict.Conflict, error) {
	if c.off {
		return nil, nil
	}
	r.Include, r.Exclude = c.filter.Patterns()
	open, err := c.o.Conflicts(ctx, r)
	c.off = errors.Is(err, errors.ErrUnsupported)
	if err != nil && !c.off {
		return nil, fmt.Errorf("ask the agent about %s: %w", c.o.Prefix, err)
	}
	return open, nil
}

// collect handles the conflicts that the store has noticed. They stay open after an error, so that does not stop the mirror.
func (c *conflicts) collect(ctx context.Context) {
	if c.off || (!c.once && time.Since(c.collected) < collectEvery) {
		return
	}
	c.collected = time.Now()
	open, err := c.ask(ctx, conflict.Request{})
	if err != nil || len(open) == 0 { // the watch reports an agent that is away
		return
	}
	defer c.dir.closeDirs()
	err = c.conclude(ctx, open, nil)
	if err != nil && !c.failing && ctx.Err() == nil {
		c.o.Log.Warn("edits that lost a conflict cannot be saved yet", "dir", c.o.Dir, "first", open[0].Path, "error", err)
	}
	c.failing = err != nil
}

// conclude saves losers and has them reported. Files has the local side of clashes.
func (c *conflicts) conclude(ctx context.Context, open []conflict.Conflict, files map[conflict.ID]plan.Item) error {
	if err := c.rescuer.save(ctx, open, files); err != nil {
		return err
	}
	_, err := c.ask(ctx, conflict.Request{Saved: open})
	return err
}

// noteRemovals handles the removals of a plan that lose to an edit, on either side.
func (c *conflicts) noteRemovals(ctx context.Context, p *plan.Plan) error {
	if c.off {
		return nil
	}
	wasInSync := func(i plan.Item) bool { return i.HasBase && !i.Base.Adopted() && i.Base.Left == nil }
	var found []clash
	for _, i := range p.Write {
		if wasInSync(i) && i.OnDisk.Kind == plan.Absent {
			found = append(found, c.clashOf(i, i.Desired.Version, conflict.RemovalToEdit, true))
		}
	}
	var revived []plan.Item
	bases := map[string]record.Version{}
	for _, i := range p.Push {
		if wasInSync(i) && !i.HasDesired {
			revived = append(revived, i)
			bases[c.o.absolute(i.Path)] = i.Base.Version
		}
	}
	ends, err := c.fetcher.Lifetimes(ctx, bases)
	if err != nil {
		return err
	}
	for _, i := range revived { // a value that has expired or is hidden has no delete
		found = append(found, c.clashOf(i, ends[c.o.absolute(i.Path)].Deleted, conflict.RemovalToEdit, false))
	}
	return c.note(ctx, found)
}

// note handles clashes. Call it before the winners replace the losers: nothing would tell of them after a crash.
func (c *conflicts) note(ctx context.Context, found []clash) error {
	if c.off {
		return nil
	}
	found = slices.DeleteFunc(found, func(f clash) bool {
		wentBack := f.Other.Compare(f.item.Base.Version) <= 0 // as after a revocation, or in a restored store
		return (wentBack && !f.losesFile()) || c.handled[f.Path] == f.ID
	})
	for some := range slices.Chunk(found, conflict.MaxBatch) {
		if err := c.noteBatch(ctx, some); err != nil {
			return err
		}
		for _, f := range some {
			c.handled[f.Path] = f.ID
		}
	}
	return nil
}

// losesFile reports whether the loser is a local edit.
func (f *clash) losesFile() bool { return f.OwnLost && f.Kind == conflict.EditToEdit }

func (c *conflicts) noteBatch(ctx context.Context, found []clash) error {
	repeated, err := c.repeatedBases(ctx, found)
	if err != nil {
		return err
	}
	var r conflict.Request
	files := map[conflict.ID]plan.Item{}
	for _, f := range found {
		if !repeated[f.item.Path] {
			r.Found = append(r.Found, f.Conflict)
			files[f.ID] = f.item
		}
	}
	if len(r.Found) == 0 {
		return nil
	}
	open, err := c.ask(ctx, r)
	if err != nil || len(open) == 0 {
		return err
	}
	return c.conclude(ctx, open, files)
}

// repeatedBases returns the paths whose loser has only the content that the local change has replaced knowingly.
func (c *conflicts) repeatedBases(ctx context.Context, found []clash) (map[string]bool, error) {
	var items []plan.Item
	for _, f := range found {
		if !f.OwnLost && f.item.HasBase && f.item.HasDesired {
			items = append(items, f.item)
		}
	}
	repeated := map[string]bool{}
	_, err := c.fetcher.fetch(ctx, items, func(i plan.Item, _ File, r io.Reader) error {
		hash, _, unread := hashContent(r)
		repeated[i.Path] = unread == nil && hash == i.Base.Hash
		return nil
	})
	return repeated, err
}
