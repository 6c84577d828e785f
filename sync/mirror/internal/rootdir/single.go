package rootdir

import (
	"errors"
	"path"
	"path/filepath"

	"syncagent/internal/filter"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// OnlyFile returns the name of the one file that a mirror writes into its directory; empty: it writes none, or more.
func (r Reach) OnlyFile() string {
	if r.Push {
		return ""
	}
	return filter.OnlyName(r.Include)
}

// ValueIn returns the path of the value that a mirror of this file alone has written, and whether that mirror is running. The path is empty
// if there is none.
func ValueIn(file string) (value string, running bool) {
	dir, name := filepath.Dir(file), filepath.Base(file)
	if in := filepath.Base(dir); in == layout.LiveLink || layout.IsGeneration(in) { // with swap, links to the file lead there
		dir = filepath.Dir(dir)
	}
	for _, of := range []string{name, ""} { // it shares its directory, or has all of it
		if !exists(filepath.Join(dir, fsys.MarkerOf(of))) {
			continue
		}
		m := MarkerAt(dir, of)
		if m.Value || m.OnlyFile() == name {
			return path.Join(m.Prefix, name), isLocked(dir, fsys.MarkerOf(of))
		}
	}
	return "", false
}

// shieldFileOf is called before the released marker of a directory is replaced. If that was the marker of a single file, the file gets
// one of its own, so that the next mirror does not publish it.
func (r *Root) shieldFileOf(m Marker) error {
	name := m.OnlyFile()
	continues := m.Prefix == r.Prefix || name == filter.OnlyName(r.Reach.Include)
	if name == "" || continues || r.ReadOnly || exists(filepath.Join(r.Path, fsys.MarkerOf(name))) {
		return nil
	}
	if info, missing := r.Dir.Lstat(name); missing != nil || !info.Mode().IsRegular() {
		return nil //nolint:nilerr // there is no file to publish
	}
	o := Options{FS: fsys.SharedOS(name), Path: r.Path}
	top, err := o.openTop()
	if err != nil {
		return err
	}
	shared := &Root{Options: o, Dir: top}
	return errors.Join(shared.release(Marker{ID: m.ID, Prefix: m.Prefix, Value: true}), shared.Close())
}
