package mirror

import (
	"errors"
	"maps"
	"os"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// busyDisk lets somebody act below the root before and after a file is exchanged or set aside. Each step is taken once.
type busyDisk struct {
	fsys.OS
	root  string
	steps *[]func() error
}

func (d busyDisk) OpenDir(path string) (fsys.Dir, error) {
	dir, err := d.OS.OpenDir(path)
	if path != d.root {
		return dir, err
	}
	return busyDir{dir, d, "."}, err
}

func (d busyDisk) step() error {
	if len(*d.steps) == 0 {
		return nil
	}
	next := (*d.steps)[0]
	*d.steps = (*d.steps)[1:]
	return next()
}

type busyDir struct {
	fsys.Dir
	disk busyDisk
	path string // below the root
}

func (d busyDir) OpenDir(name string) (fsys.Dir, error) {
	dir, err := d.Dir.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return busyDir{dir, d.disk, layout.Join(d.path, name)}, nil
}

func plainDir(d fsys.Dir) fsys.Dir {
	if busy, ok := d.(busyDir); ok {
		return busy.Dir
	}
	return d
}

func (d busyDir) Exchange(name string, to fsys.Dir, as string) error {
	return errors.Join(d.disk.step(), d.Dir.Exchange(name, plainDir(to), as), d.disk.step())
}

func (d busyDir) Rename(name string, to fsys.Dir, as string) error {
	if as != layout.RemovedName(layout.Join(d.path, name)) {
		return d.Dir.Rename(name, plainDir(to), as)
	}
	return errors.Join(d.disk.step(), d.Dir.Rename(name, plainDir(to), as), d.disk.step())
}

func (d busyDir) Link(name string, to fsys.Dir, as string) error {
	return d.Dir.Link(name, plainDir(to), as)
}

// A file is edited just before the mirror replaces it. Its author acts again while the new file has its name, and after the mirror's
// try to give the name back.
func TestNoEditIsLostWhileAFileIsReplaced(t *testing.T) {
	t.Parallel()
	type action func(file string) error
	nothing := func(string) error { return nil }
	save := func(file string) error { return os.WriteFile(file, []byte("second edit"), 0o644) }
	saveByRename := func(file string) error { return errors.Join(save(file+".new"), os.Rename(file+".new", file)) }
	move := func(file string) error { return os.Rename(file, file+".old") }
	add := func(file string) error {
		f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteString(" and more")
		return errors.Join(err, f.Close())
	}
	first := map[string]string{"a": "first edit"}
	for name, c := range map[string]struct {
		during, after action
		files         map[string]string
		kept          map[string]string
	}{
		"nothing":           {nothing, nothing, first, nil},
		"saved in place":    {save, nothing, map[string]string{"a": "second edit"}, first},
		"saved by a rename": {saveByRename, nothing, map[string]string{"a": "second edit"}, first},
		"appended":          {add, nothing, map[string]string{"a": "new and more"}, first},
		"moved":             {move, nothing, map[string]string{"a": "first edit", "a.old": "new"}, nil},
		"removed and saved": {os.Remove, save, map[string]string{"a": "second edit"}, first},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := busyBench(t)
			b.src.write(put("/p/a", "old"))
			b.push()
			b.src.write(put("/p/a", "new"))
			file := b.path("a")
			kept := b.onceWhileBusy(
				func() error { return os.WriteFile(file, []byte("first edit"), 0o644) },
				func() error { return c.during(file) },
				func() error { return nil },
				func() error { return c.after(file) },
			)
			b.expect(c.files)
			if !maps.Equal(kept, c.kept) {
				t.Errorf("kept: %q, want %q", kept, c.kept)
			}
		})
	}
}

func TestNoEditIsLostWhileAFileIsRemoved(t *testing.T) {
	t.Parallel()
	for name, file := range map[string]string{"in the root": "a", "in a subdirectory": "d/a"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := busyBench(t)
			b.src.write(put("/p/"+file, "old"), put("/p/b", "stays"))
			b.push()
			b.src.write(del("/p/" + file))
			kept := b.onceWhileBusy(
				func() error { return os.WriteFile(b.path(file), []byte("first edit"), 0o644) },
				func() error { return os.WriteFile(b.path(file), []byte("second edit"), 0o644) },
			)
			b.expect(map[string]string{file: "second edit", "b": "stays"})
			if !maps.Equal(kept, map[string]string{file: "first edit"}) {
				t.Errorf("kept: %q", kept)
			}
		})
	}
}

// busyBench has a source whose versions are older than any edit, so that an edit also wins if the mirror gets to a second pass.
func busyBench(t *testing.T) *bench {
	b := pushBench(t, ModeBoth)
	b.src.clock, b.src.hlc = false, record.NewHLC(time.Now().Add(-time.Minute))
	return b
}

// onceWhileBusy runs a two-way mirror on a busyDisk, and returns the replaced files that it has kept.
func (b *bench) onceWhileBusy(steps ...func() error) map[string]string {
	b.t.Helper()
	m := b.twoWay()
	m.disk = busyDisk{root: b.dir, steps: &steps}
	if err := m.Once(b.t.Context()); err != nil && !errors.Is(err, ErrIncomplete) {
		b.t.Fatal(err)
	}
	if m.Status().Replaced == "" {
		return nil
	}
	kept, err := readTree(m.Status().Replaced)
	must(b.t, err)
	return kept
}
