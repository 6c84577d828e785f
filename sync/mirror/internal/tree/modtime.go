package tree

import (
	"io/fs"
	"time"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Touch sets the modification time of a regular file, if the process may. A file of another user keeps its time: that must not
// keep its content from coming back.
func (t *Tree) Touch(path string, at time.Time) {
	if info, err := t.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return
	}
	if d, err := t.Open(layout.Parent(path)); err == nil {
		_ = d.Touch(layout.Name(path), at)
	}
}

// Renew advances the modification time of a file to now, until restore is called. A file that is written in between keeps the time
// of that write, which marks it as edited.
func (t *Tree) Renew(path string, now time.Time) (restore func()) {
	before, err := t.Lstat(path)
	if err != nil || before.ModTime().After(now) {
		return func() {}
	}
	t.Touch(path, now)
	if renewed, err := t.Lstat(path); err == nil {
		now = renewed.ModTime() // the file system may round it
	}
	return func() {
		if after, err := t.Lstat(path); err == nil && after.ModTime().Equal(now) {
			t.Touch(path, before.ModTime())
		}
	}
}

// MakeNewer gives a file a plan.Stamp, unless it is newer than the entry that it is about to replace. If that is a link, applications
// know the time of its target, which may be any.
func (t *Tree) MakeNewer(path string, replaced fs.FileInfo) {
	info, err := t.Lstat(path)
	if err != nil || replaced.IsDir() {
		return
	}
	if !replaced.Mode().IsRegular() || !info.ModTime().After(replaced.ModTime()) {
		t.Touch(path, plan.Stamp(replaced.ModTime(), time.Now()))
	}
}

// Shown describes the entry that applications find at a path. It follows the mirror's own links into the live generation, and no others.
func (t *Tree) Shown(path string) (fs.FileInfo, error) {
	info, err := t.Lstat(path)
	mayBeLink := IsObstacle(err) || err == nil && info.Mode()&fs.ModeSymlink != 0
	if !mayBeLink {
		return info, err
	}
	to, _ := t.Root.Readlink(layout.First(path)) // empty after an error
	live, _ := t.Root.Readlink(layout.LiveLink)
	if to == layout.LiveLink+"/"+layout.First(path) && layout.IsGeneration(live) {
		return t.Lstat(live + "/" + path)
	}
	return info, err
}
