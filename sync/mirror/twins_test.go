package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// lowerDisk ignores case below the root of a mirror and lists all names in lower case, as ntfs-3g with ignore_case does.
type lowerDisk struct {
	fsys.OS
	root string
}

func (d lowerDisk) OpenDir(path string) (fsys.Dir, error) {
	dir, err := d.OS.OpenDir(path)
	if path != d.root {
		return dir, err
	}
	return lowerDir{dir}, err
}

type lowerDir struct{ fsys.Dir }

func (d lowerDir) Lstat(name string) (fs.FileInfo, error) { return d.Dir.Lstat(strings.ToLower(name)) }
func (d lowerDir) Remove(name string) error               { return d.Dir.Remove(strings.ToLower(name)) }

func (d lowerDir) Mkdir(name string, mode fs.FileMode) error {
	return d.Dir.Mkdir(strings.ToLower(name), mode)
}

func (d lowerDir) Open(name string, flag int, mode fs.FileMode) (fsys.File, error) {
	return d.Dir.Open(strings.ToLower(name), flag, mode)
}

func (d lowerDir) OpenDir(name string) (fsys.Dir, error) {
	below, err := d.Dir.OpenDir(strings.ToLower(name))
	return lowerDir{below}, err
}

func (d lowerDir) Rename(name string, to fsys.Dir, as string) error {
	return d.Dir.Rename(strings.ToLower(name), to.(lowerDir).Dir, strings.ToLower(as))
}

func (lowerDir) Exchange(string, fsys.Dir, string) error { return errors.ErrUnsupported }
func (lowerDir) Link(string, fsys.Dir, string) error     { return syscall.EPERM } // as exFAT

func (b *bench) onceIgnoringCase() error {
	m := b.twoWay()
	m.disk = lowerDisk{root: b.dir}
	return m.Once(b.t.Context())
}

func TestRenameInCaseOnlyKeepsTheFile(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePull, ModeBoth} {
		for from, to := range map[string]string{"a.pem": "A.pem", "A.pem": "a.pem", "Certs/a": "CERTS/a"} {
			b := pushBench(t, mode)
			b.src.write(put("/p/"+from, "1"), put("/p/other", "2"))
			must(t, b.onceIgnoringCase(), b.onceIgnoringCase())
			b.src.write(del("/p/"+from), put("/p/"+to, "3"))
			for range 2 {
				must(t, b.onceIgnoringCase())
				b.expect(map[string]string{strings.ToLower(to): "3", "other": "2"})
				b.expectSource(map[string]string{to: "3", "other": "2"})
			}
		}
	}
}

func TestPathsThatShareAFileAreReported(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.src.write(put("/p/Makefile", "1"), put("/p/makefile", "2"))
	for range 2 {
		if err := b.onceIgnoringCase(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "differs only in case") {
			t.Errorf("error %v", err)
		}
	}
	b.expectSource(map[string]string{"Makefile": "1", "makefile": "2"})

	usual := pushBench(t, ModeBoth)
	usual.src = b.src
	usual.push()
	usual.push()
	usual.expect(b.src.tree())
}

// Without a local change, a mirror never writes to its source, however the paths are spelled; and it shows one value of each group.
func TestModel_IgnoringCaseChangesNothingInTheSource(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	names := []string{"ab", "Ab", "AB", "d/x", "D/x", "d/X", "D/y"}
	for run := range 4 * *rounds {
		r := rand.New(rand.NewPCG(seed, uint64(run)))
		b := pushBench(t, []Mode{ModePull, ModeBoth}[run%2])
		b.opt.MaxDelete = 1
		for step := range 25 {
			for range 1 + r.IntN(3) {
				o := del("/p/" + names[r.IntN(len(names))])
				if r.IntN(2) == 0 {
					o = put(o.path, fmt.Sprint(r.Int()))
				}
				b.src.write(o)
			}
			writes := len(b.src.log)
			err := b.onceIgnoringCase()
			files, missing := b.files(), layout.Set{}
			maps.DeleteFunc(files, func(p, _ string) bool { return strings.HasSuffix(p, "/") })
			for p := range b.src.tree() {
				missing[strings.ToLower(p)] = true
			}
			groups := len(missing)
			for p, text := range b.src.tree() {
				if files[strings.ToLower(p)] == text {
					delete(missing, strings.ToLower(p))
				}
			}
			if len(b.src.log) != writes || len(missing) > 0 || len(files) != groups || (err == nil) != (groups == len(b.src.tree())) {
				t.Fatalf("seed %d, run %d, step %d: %v\ndirectory %s\nsource %s", seed, run, step, err, show(files), show(b.src.tree()))
			}
		}
	}
}
