package mirror

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"syncagent/sync/mirror/internal/fsys"
)

// busyDisk lets somebody act in the root before and after the exchanges of files. Each step is taken once.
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
	return busyDir{dir, d}, err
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
	return d.Dir.Rename(name, plainDir(to), as)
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
	for name, c := range map[string]struct {
		during, after action
		files         map[string]string
		kept          []string
	}{
		"nothing":           {nothing, nothing, map[string]string{"a": "first edit"}, nil},
		"saved in place":    {save, nothing, map[string]string{"a": "second edit"}, []string{"first edit"}},
		"saved by a rename": {saveByRename, nothing, map[string]string{"a": "second edit"}, []string{"first edit"}},
		"appended":          {add, nothing, map[string]string{"a": "new and more"}, []string{"first edit"}},
		"moved":             {move, nothing, map[string]string{"a": "first edit", "a.old": "new"}, nil},
		"removed and saved": {os.Remove, save, map[string]string{"a": "second edit"}, []string{"first edit"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := pushBench(t, ModeBoth)
			b.src.write(put("/p/a", "old"))
			b.push()
			b.src.write(put("/p/a", "new"))
			file := b.path("a")
			steps := []func() error{
				func() error { return os.WriteFile(file, []byte("first edit"), 0o644) },
				func() error { return c.during(file) },
				func() error { return nil },
				func() error { return c.after(file) },
			}
			m := b.twoWay()
			m.disk = busyDisk{root: b.dir, steps: &steps}
			if err := m.Once(t.Context()); err != nil && !errors.Is(err, ErrIncomplete) {
				t.Fatal(err)
			}
			b.expect(c.files)
			if kept := keptContents(t, m.Status().Replaced); !slices.Equal(kept, c.kept) {
				t.Errorf("kept: %q, want %q", kept, c.kept)
			}
		})
	}
}

// keptContents returns what the files in a directory of replaced files hold.
func keptContents(t *testing.T, dir string) (contents []string) {
	t.Helper()
	if dir == "" {
		return nil
	}
	entries, err := os.ReadDir(dir)
	must(t, err)
	for _, e := range entries {
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		must(t, err)
		contents = append(contents, string(text))
	}
	return contents
}
