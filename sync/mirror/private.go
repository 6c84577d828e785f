package mirror

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"syncagent/internal/filemode"
	"syncagent/sync/mirror/internal/statedir"
)

// A value that is private can close a file that everyone could read on this host, and its writer does not see that. So the mirror names
// the file in a note, until it is public again or gone, and at most for a month. With a private Options.FileMode there is no note.

const (
	madePrivateFile = ".private" // has ledger.madePrivate; only a note depends on it
	maxMadePrivate  = 100        // files that are remembered
)

// formerMode is the mode that a file had until some time.
type formerMode struct {
	Mode  fs.FileMode `json:"mode"`
	Until time.Time   `json:"until"`
}

// wantsPrivate reports whether the settings ask for private files. A template closes no file unless they do.
func (l *ledger) wantsPrivate() bool { return l.o.renders() || filemode.KeepsOthersOut(l.o.fileMode()) }

// notePrivate remembers those of the placed files that have become private.
func (l *ledger) notePrivate(placed []staged) {
	added := false
	for _, f := range placed {
		if f.temp == "" || filemode.KeepsOthersOut(f.oldMode) || !filemode.KeepsOthersOut(f.item.Desired.Mode) || l.wantsPrivate() {
			continue
		}
		l.loadPrivate()
		if len(l.madePrivate) < maxMadePrivate {
			l.madePrivate[f.item.Path] = formerMode{Mode: f.oldMode, Until: time.Now()}
			added = true
		}
	}
	if added {
		l.savePrivate()
	}
}

// loadPrivate reads the files of earlier sessions. Once knows only its own, or a cron job would print the note at every run.
func (l *ledger) loadPrivate() {
	if l.madePrivate != nil {
		return
	}
	l.madePrivate = map[string]formerMode{}
	if l.once {
		return
	}
	l.madePrivate = recall[formerMode](l.state, madePrivateFile)
}

func (l *ledger) savePrivate() {
	if !l.once {
		remember(l.state, madePrivateFile, l.madePrivate)
	}
}

// privateNotes returns the note about these files, if any is left.
func (l *ledger) privateNotes() []string {
	l.loadPrivate()
	before := len(l.madePrivate)
	var left []filemode.PrivateChange
	for _, path := range slices.Sorted(maps.Keys(l.madePrivate)) {
		change, lasts := l.privateChange(path)
		if !lasts {
			delete(l.madePrivate, path)
			continue
		}
		left = append(left, change)
		if len(left) == 2 { // the note does not count them
			break
		}
	}
	if len(l.madePrivate) < before {
		l.savePrivate()
	}
	return describePrivate(left)
}

// describePrivate returns the note for the first of the changes, if there is one.
func describePrivate(left []filemode.PrivateChange) []string {
	switch len(left) {
	case 0:
		return nil
	case 1:
		return []string{left[0].String()}
	}
	return []string{left[0].String() + ". The same has happened to other files"}
}

// privateChange describes what has happened to a file; false if that needs no note any more.
func (l *ledger) privateChange(path string) (c filemode.PrivateChange, lasts bool) {
	former := l.madePrivate[path]
	c = filemode.PrivateChange{Path: filepath.Join(l.o.Dir, path), From: former.Mode, Value: l.o.absolute(path)}
	info, err := os.Stat(c.Path)
	if err != nil || l.wantsPrivate() || time.Since(former.Until) > statedir.ReplacedFor {
		return c, false
	}
	c.To = info.Mode().Perm()
	return c, filemode.KeepsOthersOut(c.To)
}
