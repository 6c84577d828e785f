package mirror

import (
	"fmt"
	"maps"
	"time"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// If a command of the mirror changes a mirrored file, as postmap does with an imported virtual.db, each undo runs that command again.
// The file's time tells such an edit from a person's: it lies within a run of the command. After a few runs in a row the mirror leaves
// the file alone, until it is changed by something else or its value changes.

const (
	loopsFile = ".loops" // has the stamps of the files that are left alone, by path
	maxRounds = 3        // runs of a command whose edit of one file is undone

	whyLoop = "a command of the mirror keeps changing it, so that is not undone any more: exclude it from the mirror, " +
		"or let the command write another file and then touch this one"
)

// loop is a file that a command has changed.
type loop struct {
	rounds int       // runs in a row that have done so
	run    time.Time // when the last of them began
	stamp  string    // of the file as it has left it; empty: that edit is undone
}

func (l loop) ended() bool { return l.rounds > maxRounds }

// loopGuard finds the files to leave alone.
type loopGuard struct {
	site
	runAt func(time.Time) (began time.Time) // see commandLog.runAt
	files map[string]loop                   // by path; it outlasts the session
	saved map[string]string                 // in loopsFile; nil: not loaded yet
}

func (g *loopGuard) load() {
	if g.saved != nil {
		return
	}
	g.saved = recall[string](g.state, loopsFile)
	for path, stamp := range g.saved {
		if _, known := g.files[path]; !known {
			g.files[path] = loop{rounds: maxRounds + 1, stamp: stamp}
		}
	}
}

// leaves reports whether the file of an examined item is to stay as it is.
func (g *loopGuard) leaves(i plan.Item) bool {
	if g.o.Mode != ModePull {
		return false
	}
	g.load()
	l, known := g.files[i.Path]
	edit := localEdit(i)
	staysAnyway := g.o.keepsEdits() && i.Drifted()
	if i.Ignored || edit == "" || i.RemoteChange() || staysAnyway {
		if known {
			g.undone(i.Path)
		}
		return false
	}
	file, in := i.OnDisk, g.dir.files()
	if g.dir.hasLive() && !g.dir.isLink(layout.First(i.Path)) { // sed -i replaces the link of a swap, and not the file behind it
		in = g.dir.top
		if info, err := in.Lstat(i.Path); err == nil {
			file.Fingerprint = tree.FingerprintOf(info)
		}
	}
	stamp := fmt.Sprint(file.Kind, file.Fingerprint.Inode, file.Size, file.Mode, file.Fingerprint.ModTime)
	if stamp == l.stamp {
		return l.ended()
	}
	run := g.runThatChanged(in, i.Path)
	if run.IsZero() {
		delete(g.files, i.Path)
		return false
	}
	if !run.Equal(l.run) {
		l.rounds++
	}
	l.run, l.stamp = run, stamp
	g.files[i.Path] = l
	return l.ended()
}

// runThatChanged returns when the run of a command began during which a file was changed; zero: none was running.
func (g *loopGuard) runThatChanged(in *tree.Tree, path string) time.Time {
	info, err := in.Lstat(path)
	for err != nil && path != "." { // only its directory knows when a file was removed
		path = layout.Parent(path)
		info, err = in.Lstat(path)
	}
	if err != nil {
		return time.Time{}
	}
	if run := g.runAt(info.ModTime()); !run.IsZero() {
		return run
	}
	return g.runAt(time.Unix(0, tree.FingerprintOf(info).ChangeTime)) // as after chmod or cp -p
}

// undone notes that the command's edit of a file is gone.
func (g *loopGuard) undone(path string) {
	if g == nil {
		return
	}
	if l, known := g.files[path]; known {
		l.stamp = ""
		g.files[path] = l
	}
}

// endPass forgets the loops that are over, and records the files that are left alone.
func (g *loopGuard) endPass() {
	left := map[string]string{}
	for path, l := range g.files {
		_, own := g.j.Base(path)
		switch {
		case own && l.ended() && l.stamp != "":
			left[path] = l.stamp
		case !own, time.Since(l.run) > rewritesEnd+g.o.Timeout:
			delete(g.files, path)
		}
	}
	if g.saved != nil && !maps.Equal(left, g.saved) {
		g.saved = left
		remember(g.state, loopsFile, left)
	}
}
