package mirror

import (
	"errors"
	"io/fs"
	"strings"

	"syncagent/internal/filter"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/dirwatch"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
)

// watchLocal watches the directory, and the files that a template reads. The signal says that the root needs a look.
func (s *session) watchLocal() (touched pause.Signal) {
	touched = pause.NewSignal()
	forTemplate := pause.NewSignal()
	s.local = dirwatch.Start(dirwatch.Options{
		Dir: s.o.Dir, Off: s.o.NoWatch, Flat: s.o.File != "", Publishes: s.o.publishes(), Concerns: s.concerns, Log: s.o.Log,
		Delay:   min(s.settleFor, settleTime), // nothing is published before
		OnTouch: func() { touched.Notify(); forTemplate.Notify() },
	})
	if s.kind.renderer != nil {
		s.kind.renderer.FollowFiles(s.local.WatchFiles, forTemplate)
	}
	s.settler.watch(s.local)
	s.unwatched = s.local.Unwatched()
	return touched
}

// concerns reports whether a change of the path may matter to the mirror. What the source has under a name that LeftOut names
// is left to the periodic check.
func (at *site) concerns(rel string, dir bool) bool {
	switch {
	case layout.CheckName(rel) != "":
		return false
	case at.o.File != "":
		return rel == at.o.File
	case dir && at.filter.SkipsDir(rel), !dir && !at.filter.Takes(rel):
		return false
	}
	return !at.o.publishes() || !at.filter.LeavesOut(rel, dir)
}

// takeLocal marks what changed on disk.
func (s *session) takeLocal() {
	c := s.local.Take()
	s.unwatched = s.local.Unwatched()
	if c.Lost {
		s.markAll()
		return
	}
	look := func(p string) {
		s.todo.mark(p)
		s.settler.touched(p)
		s.openFiles.touched(p)
		delete(s.special, p)
	}
	for p := range c.Paths {
		look(p)
		if err := s.markBelow(p); err != nil {
			s.markAll() // the pass meets the error again
			return
		}
	}
	if !c.Trees {
		return
	}
	s.j.EachFile(func(p string) { // a directory that went took its files along
		if c.Paths.HasAncestorOf(p) {
			look(p)
		}
	})
}

// noteSpecial records a symbolic link or a device: a mirror that pushes publishes regular files only.
func (s *session) noteSpecial(path string) {
	if s.o.publishes() && s.filter.Takes(path) && !s.leavesOut(path, false) {
		s.special[path] = true
	}
}

// scan marks the files on disk, if all of them have to be compared, and else those of directories that it had to skip before.
func (s *session) scan() error {
	if err := s.rescanSkipped(); err != nil || !s.todo.isFull() || !s.o.publishes() {
		return err
	}
	clear(s.special)
	return s.markBelow(".")
}

// markBelow marks every file in the directory and below it, except the mirror's own and those that the patterns leave out.
// It does not follow links.
func (s *session) markBelow(dir string) error {
	if dir != "." && (s.filter.SkipsDir(dir) || s.leavesOut(dir, true)) {
		return nil
	}
	entries, err := s.dir.files().Entries(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, tree.ErrFileInWay): // no directory
		return nil
	case errors.Is(err, tree.ErrSymlink):
		s.noteSpecial(dir)
		return nil
	case err != nil:
		return s.skip(dir, err)
	}
	for _, e := range entries {
		rel := layout.Join(dir, e.Name())
		switch {
		case strings.HasPrefix(e.Name(), layout.OwnPrefix):
		case e.IsDir():
			if err := s.markBelow(rel); err != nil {
				return err
			}
		case e.Type().IsRegular():
			s.todo.mark(rel)
		default:
			s.noteSpecial(rel)
		}
	}
	return nil
}

// leavesOut reports whether a path is not published because of its name.
func (s *session) leavesOut(rel string, dir bool) bool {
	return s.filter.LeavesOut(rel, dir) && !s.desired.Has(filter.LeftOut(rel))
}

const whyMountChanged = "a file system above it was unmounted or mounted: undo that, or confirm to publish the directory as it is"

// compareMounts marks all paths if other mount points hold files back than in the last pass.
func (s *session) compareMounts(confirmed layout.Set) error {
	differs, err := s.mounts.Compare(confirmed)
	if differs {
		s.markAll()
	}
	return err
}
