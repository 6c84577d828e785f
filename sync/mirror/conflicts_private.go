package mirror

import (
	"context"
	"io/fs"

	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/plan"
)

// A file that is made private on one host and edited on another ends up private, in whichever order that happens. So it does in a
// conflict: the winner's file gets the private mode, and the mirror publishes that like any chmod.

// keepClosed sets StaysClosed where a version replaces a file whose chmod is not published yet.
func (pub *publisher) keepClosed(ctx context.Context, p *plan.Plan) error {
	var closed []*plan.Item
	bases := map[string]record.Version{}
	for _, list := range [][]plan.Item{p.Write, p.Conflict} {
		for n := range list {
			if i := &list[n]; i.LosesChmod() {
				closed = append(closed, i)
				bases[i.Path] = i.Base.Version
			}
		}
	}
	before, err := pub.fetcher.Describe(ctx, bases)
	for _, i := range closed { // if the value was private already, the chmod was no change, and somebody has opened the value since
		i.StaysClosed = !filemode.Private(before[i.Path].SourceMode)
	}
	return err
}

// closeWinner makes a file private if a private version has lost to its value. As at a takeover, only a public mode that somebody has
// named prevails: the winner may have opened the value on purpose.
func (r *rescuer) closeWinner(rel string, loser File) {
	winner, shown := r.desired.At(rel)
	_, based := r.j.Base(rel)
	limit := fs.FileMode(loser.Mode).Perm()
	if !shown || !based || !filemode.Private(loser.Mode) || !keepsMode(plan.Desired{SourceMode: winner.SourceMode}, limit) {
		return
	}
	file, err := r.dir.files().Lstat(rel)
	if err != nil || !file.Mode().IsRegular() {
		return
	}
	mode := plan.Within(file.Mode().Perm(), limit)
	if mode == file.Mode().Perm() {
		return
	}
	if err := r.dir.files().ChmodObserved(rel, file, mode); err != nil { // the report says what to type
		r.o.Log.Warn("a private version has lost a conflict, and the file cannot be made private", "dir", r.o.Dir, "path", loser.Path, "error", err)
		return
	}
	r.o.Log.Info("a private version has lost a conflict, so the file is made private", "dir", r.o.Dir, "path", loser.Path)
	if r.once { // no watch reports the chmod
		r.todo.outdate(1)
	}
}
