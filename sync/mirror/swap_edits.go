package mirror

import (
	"errors"
	"io/fs"

	"syncagent/sync/mirror/internal/layout"
)

// A program that removes or replaces a file in the root hits only its link, and the generation keeps the stored version. The check
// would never see such an edit, and the next swap would undo it. So it is first made in the generation, too.

// adoptEdits does that for the files whose version the source still shows. It looks at all of them, since any step repairs all links.
func (g *generations) adoptEdits() {
	if !g.o.checksUndos() || g.o.keepsEdits() || !g.dir.hasLive() {
		return
	}
	entries, _ := g.dir.liveEntries() // the step meets the error again
	for _, e := range entries {
		name := e.Name()
		b, based := g.j.Base(name)
		d, wanted := g.desired.At(name)
		if !based || !wanted || b.Version != d.Version || g.dir.isLink(name) {
			continue
		}
		g.todo.mark(name)
		if err := g.adoptEdit(name); err != nil {
			g.o.Log.Warn("cannot show a local edit to the check", "dir", g.o.Dir, "path", name, "error", err)
		}
	}
}

func (g *generations) adoptEdit(name string) error {
	info, err := g.dir.top.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return g.dir.files().Remove(name)
	case err == nil && info.Mode().IsRegular():
		return g.moveBehindLink(name)
	}
	return err
}

// moveBehindLink moves a file from the root into the live generation. Its name leads to it at every moment.
func (g *generations) moveBehindLink(name string) error {
	live := g.dir.files()
	if err := live.Remove(name); err != nil {
		return err
	}
	if err := errors.Join(g.dir.top.Save(name, live, name), live.Sync()); err != nil {
		return err
	}
	return g.linkTo(layout.LiveLink+"/"+name, name)
}
