package mirror

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"

	"syncagent/internal/conflict"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// rescuer saves edits that have lost a conflict: as a copy in the source, or else among the replaced files.
type rescuer struct {
	site
	sink    Sink
	fetcher *fetcher

	// These are empty between calls of save.
	kept  *tree.Tree
	name  string     // of kept in the state directory
	paths layout.Set // in kept
}

// save sets Copy or Kept of the conflicts whose loser is an edit that can be read here. Files has the local side of clashes.
func (r *rescuer) save(ctx context.Context, open []conflict.Conflict, files map[conflict.ID]plan.Item) error {
	defer r.closeKept()
	for n := range open {
		r.work.Step()
		c := &open[n]
		switch {
		case c.Kind == conflict.RemovalToEdit, c.Elsewhere, c.Copy != "":
		case c.OwnLost:
			r.keepFile(c, files[c.ID])
		default:
			if err := r.saveVersion(ctx, c); err != nil {
				return err
			}
		}
	}
	return nil
}

// saveVersion saves a loser that the source has.
func (r *rescuer) saveVersion(ctx context.Context, c *conflict.Conflict) error {
	loser := []plan.Item{{Path: r.desired.Relative(c.Path), Desired: plan.Desired{Version: c.Other}}}
	if r.o.ConflictCopy != "" && c.Kind == conflict.EditToEdit {
		_, err := r.fetcher.fetch(ctx, loser, func(i plan.Item, f File, content io.Reader) error {
			r.closeWinner(i.Path, f)
			return r.publishCopy(ctx, c, f, content)
		})
		if c.Copy != "" || ctx.Err() != nil {
			return err
		}
		if err != nil {
			r.o.Log.Warn("a conflict copy cannot be published, the edit is kept on this host", "dir", r.o.Dir, "path", c.Path, "error", err)
		}
	}
	_, err := r.fetcher.fetch(ctx, loser, func(i plan.Item, f File, content io.Reader) error {
		r.closeWinner(i.Path, f)
		r.keep(c, content, r.o.desiredOf(f).Mode)
		return nil
	})
	return err
}

// publishCopy puts a loser beside the winner. It does nothing if the winner has been removed since, or if the copy would become no file.
func (r *rescuer) publishCopy(ctx context.Context, c *conflict.Conflict, loser File, content io.Reader) error {
	rel := r.desired.Relative(c.Path)
	aside := layout.ConflictCopy(rel, c.Host, c.Other.HLC.Time())
	winner, shown := r.desired.At(rel)
	file, missing := r.dir.files().Lstat(rel)
	hasWinner := shown && missing == nil
	if !hasWinner || !r.filter.Takes(aside) || layout.CheckName(aside) != "" {
		return nil
	}
	e := Edit{Path: r.o.absolute(aside), Expires: winner.Expires}
	if e.Expires.IsZero() { // a temporary grant must not become a lasting one
		e.Expires = loser.Expires
	}
	mode := narrowed(r.o.desiredOf(loser).Mode, winner.Mode&file.Mode().Perm())
	if loser.Mode != 0 || winner.SourceMode != 0 || mode != r.o.fileMode() {
		e.Mode = uint16(mode)
	}
	// The source is late with the lowest version only if the path has never had any. So a copy that was deleted does not return.
	past, err := r.fetcher.Causes(ctx, map[string]record.Version{e.Path: {HLC: 1}})
	if err != nil || past[e.Path] == Withdrawn {
		return err
	}
	if past[e.Path] == Late {
		if err := r.put(ctx, e, loser.Size, content); err != nil {
			return err
		}
	}
	c.Copy = e.Path
	return nil
}

func (r *rescuer) put(ctx context.Context, e Edit, size int64, content io.Reader) (err error) {
	if size > record.MaxInlineValue {
		e.Content = content
	} else {
		e.Value, err = io.ReadAll(content)
	}
	if err == nil {
		_, err = r.sink.Write(ctx, []Edit{e})
	}
	if err != nil && !errors.Is(err, ErrConflict) { // with ErrConflict, another host has just made the same copy
		return err
	}
	if r.once { // no watch reports the copy
		r.todo.outdate(1)
	}
	return nil
}

// keepFile saves a local edit.
func (r *rescuer) keepFile(c *conflict.Conflict, i plan.Item) {
	content, err := r.dir.files().OpenUnchanged(i.Path, i.OnDisk.Fingerprint)
	if err != nil {
		return // it has been edited again, and is not replaced
	}
	defer content.Close() //nolint:errcheck // read only
	r.keep(c, content, i.OnDisk.Mode)
}

// keep writes a loser into the state directory. If that fails, the report leads to the history instead. The file has the
// loser's mode, so that it can be copied back; its directory is private.
func (r *rescuer) keep(c *conflict.Conflict, content io.Reader, mode fs.FileMode) {
	rel := r.desired.Relative(c.Path)
	err := r.openKept(rel)
	if err == nil {
		err = errors.Join(r.kept.Create(rel, content), r.kept.Sync())
	}
	if err != nil {
		r.o.Log.Warn("an edit that lost a conflict cannot be kept as a file", "dir", r.o.Dir, "path", c.Path, "error", err)
		return
	}
	if err := r.kept.Chmod(rel, mode.Perm()); err != nil {
		r.o.Log.Warn("an edit that lost a conflict is kept without its mode", "dir", r.o.Dir, "path", c.Path, "error", err)
	}
	r.paths[rel] = true
	c.Kept = filepath.Join(r.state.Path(r.name), rel)
	if abs, err := filepath.Abs(c.Kept); err == nil {
		c.Kept = abs
	}
}

// openKept opens a directory of losers in which a path is free.
func (r *rescuer) openKept(rel string) error {
	if r.kept != nil && !r.paths[rel] && !r.paths.HasAncestorOf(rel) {
		return nil
	}
	r.closeKept()
	name := r.state.NewLosers()
	root, err := r.state.Make(name)
	if err != nil {
		return err
	}
	r.kept = tree.Of(root)
	r.name = name
	r.paths = layout.Set{}
	return nil
}

func (r *rescuer) closeKept() {
	if r.kept != nil {
		r.kept.Close()
	}
	r.kept, r.name, r.paths = nil, "", nil
}
