package mirror

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// These tests have what users of a publishing mirror rely on beside open files, links, and directories that are left out.

// inPublishingModes runs a test in parallel for each mode that publishes. The files "list" and "other" are published already.
func inPublishingModes(t *testing.T, test func(*testing.T, *bench)) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			test(t, publishedBench(t, mode))
		})
	}
}

func publishedBench(t *testing.T, mode Mode) *bench {
	b := pushBench(t, mode)
	b.write("list", "old")
	b.write("other", "1")
	b.push()
	return b
}

// keepOpen opens a file until it is closed, or to the end of the test.
func (b *bench) keepOpen(rel string, flag int) *os.File {
	b.t.Helper()
	f, err := os.OpenFile(b.path(rel), flag, 0o644)
	must(b.t, err)
	b.t.Cleanup(func() { f.Close() })
	return f
}

// linkOver puts a link to a file outside the directory in place of a file, and returns its target.
func (b *bench) linkOver(rel string) string {
	target := filepath.Join(b.t.TempDir(), "target")
	temp := b.path(rel + ".tmp")
	must(b.t, os.WriteFile(target, []byte("outside"), 0o644), os.Symlink(target, temp), os.Rename(temp, b.path(rel)))
	return target
}

func (b *bench) awaitValue(rel, want string) {
	b.t.Helper()
	eventually(b.t, rel+" is published as "+want, func() bool {
		got, there := b.src.tree()[rel]
		return there && got == want
	})
}

func notesOf(m *Mirror) string { return strings.Join(m.Status().Notes, "\n") }

// closingDisk does not open the directories of one name while closed is set. Permissions would not stop root.
type closingDisk struct {
	fsys.OS
	name   string
	closed *atomic.Bool
}

type closingDir struct {
	fsys.Dir
	disk closingDisk
}

func (d closingDisk) OpenDir(path string) (fsys.Dir, error) {
	dir, err := d.OS.OpenDir(path)
	return closingDir{dir, d}, err
}

func (d closingDir) OpenDir(name string) (fsys.Dir, error) {
	if name == d.disk.name && d.disk.closed.Load() {
		return nil, &fs.PathError{Op: "openat", Path: name, Err: syscall.EACCES}
	}
	return d.Dir.OpenDir(name)
}

func (d closingDir) Rename(name string, _ fsys.Dir, as string) error {
	return d.Dir.Rename(name, d.Dir, as)
}

func (d closingDir) Link(name string, _ fsys.Dir, as string) error {
	return d.Dir.Link(name, d.Dir, as)
}

// withClosed returns a mirror that may not read a directory of its root.
func (b *bench) withClosed(name string) (m *Mirror, closed *atomic.Bool) {
	m, closed = b.twoWay(), new(atomic.Bool)
	closed.Store(true)
	m.disk = closingDisk{name: name, closed: closed}
	return m, closed
}

func TestFileThatWasEmptiedAndClosedIsPublished(t *testing.T) {
	inPublishingModes(t, func(_ *testing.T, b *bench) {
		b.keepOpen("list", os.O_RDONLY)
		b.write("list", "")
		b.start(b.twoWay())
		b.awaitValue("list", "")
	})
}

func TestFilesThatAreAlwaysOpenArePublishedWhenTheyRest(t *testing.T) {
	testkit.Slow(t)
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.opt.AlwaysOpen = []string{"list", "n*"}
		b.opt.Recheck = time.Second
		b.run()
		_, err := b.keepOpen("list", os.O_WRONLY|os.O_TRUNC).WriteString("first line")
		must(t, err)
		b.keepOpen("new", os.O_WRONLY|os.O_CREATE)
		b.awaitValue("list", "first line")
		b.awaitValue("new", "")
	})
}

func TestEmptiedFileDelaysOthersOnlyAtFirst(t *testing.T) {
	testkit.Slow(t)
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.opt.Recheck = time.Second
		stop := b.start(b.mirror())
		b.keepOpen("list", os.O_WRONLY|os.O_TRUNC)
		b.write("other", "2")
		b.awaitValue("other", "2")
		stop()
		m := b.mirror()
		m.settle = time.Nanosecond // so only an open file can make the first pass wait
		b.write("other", "3")
		b.start(m)
		eventually(t, "a pass", func() bool { return !m.Status().LastCheck.IsZero() })
		if got := b.src.tree()["other"]; got != "3" {
			t.Errorf("after a restart, a file waits for one that was emptied more than %v ago", plan.MaxSettling)
		}
	})
}

func TestEmptyOpenFileWithAnEmptyValueIsAdopted(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.write("lock", "")
	b.keepOpen("lock", os.O_WRONLY)
	b.src.write(put("/p/lock", ""))
	if notes := b.notesOfPush(); notes != "" {
		t.Error(notes)
	}
}

func TestExcludedDirectoriesNeedNotBeReadable(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.opt.Exclude = []string{"private"}
		for _, name := range []string{"private", "lost+found"} {
			b.write(name+"/key", "secret")
			m, _ := b.withClosed(name)
			if err := m.Once(t.Context()); err != nil || notesOf(m) != "" {
				t.Errorf("%s: %v, notes %q", name, err, notesOf(m))
			}
		}
	})
}

func TestNoValueBelowAnUnreadableDirectoryIsDeleted(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.write("news/a", "1")
		b.push()
		m, closed := b.withClosed("news")
		if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
			t.Errorf("a single run: %v", err)
		}
		b.start(m)
		b.write("other", "2")
		b.awaitValue("other", "2")
		b.expectSource(map[string]string{"list": "old", "other": "2", "news/a": "1"})
		closed.Store(false)
		eventually(t, "the mirror recovers", func() bool { return m.Status().State == StateOK })
	})
}

// copyOfAMirror makes a subdirectory that has a file and the marker of a mirror.
func (b *bench) copyOfAMirror(rel string) {
	marker, err := os.ReadFile(b.path(layout.Marker))
	must(b.t, err)
	b.write(rel+"/"+layout.Marker, string(marker))
	b.write(rel+"/key", "secret")
}

func TestDirectoryWithAMarkerStaysUnpublished(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.copyOfAMirror("copy")
		b.write("removed/"+layout.Marker, `# {"id":"1","prefix":"/q","released":true}`)
		b.write("removed/key", "secret")
		if err := b.twoWay().Once(t.Context()); !errors.Is(err, ErrIncomplete) {
			t.Errorf("a single run: %v", err)
		}
		if got := steps(t, b.twoWay()); got != "skip /p/copy, skip /p/removed" {
			t.Errorf("the preview: %s", got)
		}
		m := b.twoWay()
		b.start(m)
		eventually(t, "the state ok", func() bool { return m.Status().State == StateOK })
		b.expectSource(map[string]string{"list": "old", "other": "1"})
	})
}

func TestIncomingChangesDoNotWaitForOpenFiles(t *testing.T) {
	t.Parallel()
	b := publishedBench(t, ModeBoth)
	b.keepOpen("list", os.O_WRONLY|os.O_APPEND)
	b.keepOpen("other", os.O_RDWR)
	b.src.write(put("/p/list", "new"), del("/p/other"))
	m := b.mirror()
	m.settle = time.Hour // whatever waits fails the test
	b.start(m)
	eventually(t, "the change", func() bool { return maps.Equal(b.treeOrNothing(), map[string]string{"list": "new"}) })
}

// shareDisk is like SMB in its root: it grants no leases, swaps no files, and renames nothing over a file that is open.
type shareDisk struct {
	fsys.OS
	open *sync.Map // has the names of the open files, by *shareFile
}

type shareDir struct {
	fsys.Dir
	open *sync.Map
}

type shareFile struct {
	fsys.File
	open *sync.Map
}

func (d shareDisk) OpenDir(path string) (fsys.Dir, error) {
	dir, err := d.OS.OpenDir(path)
	return shareDir{dir, d.open}, err
}

func (d shareDir) Open(name string, flag int, mode fs.FileMode) (fsys.File, error) {
	f, err := d.Dir.Open(name, flag, mode)
	if err != nil || flag&(os.O_WRONLY|os.O_RDWR) != 0 {
		return f, err
	}
	opened := &shareFile{f, d.open}
	d.open.Store(opened, name)
	return opened, nil
}

func (f *shareFile) Close() error {
	f.open.Delete(f)
	return f.File.Close()
}

func (shareDir) Exchange(string, fsys.Dir, string) error { return errors.ErrUnsupported }

func (d shareDir) Link(name string, _ fsys.Dir, as string) error { return d.Dir.Link(name, d.Dir, as) }

func (d shareDir) Rename(name string, _ fsys.Dir, as string) error {
	for _, open := range d.open.Range {
		if open == as {
			return &fs.PathError{Op: "renameat", Path: as, Err: syscall.EACCES}
		}
	}
	return d.Dir.Rename(name, d.Dir, as)
}

func TestFileIsReplacedOnADiskThatProtectsOpenFiles(t *testing.T) {
	t.Parallel()
	b := publishedBench(t, ModeBoth)
	b.src.write(put("/p/list", "new"))
	m := b.twoWay()
	m.disk = shareDisk{open: new(sync.Map)}
	must(t, m.Once(t.Context()))
	b.expect(map[string]string{"list": "new", "other": "1"})
}

func TestLaterValueReplacesAnEmptiedOpenFile(t *testing.T) {
	t.Parallel()
	b := publishedBench(t, ModeBoth)
	b.keepOpen("list", os.O_WRONLY|os.O_TRUNC)
	earlier := time.Now().Add(-time.Minute)
	must(t, os.Chtimes(b.path("list"), earlier, earlier))
	b.src.write(put("/p/list", "new"))
	b.push()
	b.expect(map[string]string{"list": "new", "other": "1"})
}

func TestReaderOfAReplacedFileGetsNoNote(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.src.write(put("/p/list", "old"))
	b.push()
	b.keepOpen("list", os.O_RDONLY)
	// A command that another test is starting has a copy of every descriptor for a moment.
	eventually(t, "a change without a note", func() bool {
		b.src.write(put("/p/list", time.Now().String()))
		notes := b.notesOfPush()
		b.keepOpen("list", os.O_RDONLY)
		return notes == ""
	})
}

// pushAroundLink publishes a directory with a symbolic link once, and returns the notes.
func (b *bench) pushAroundLink() string {
	b.t.Helper()
	m := b.twoWay()
	if err := m.Once(b.t.Context()); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "symbolic link") {
		b.t.Fatalf("got %v", err)
	}
	return strings.Join(m.Status().Notes, "\n")
}

func TestLinkInPlaceOfAFileGivesWayToANewerValue(t *testing.T) {
	t.Parallel()
	b := publishedBench(t, ModeBoth)
	target := b.linkOver("list")
	b.pushAroundLink()
	b.expectSource(map[string]string{"list": "old", "other": "1"})
	b.src.write(put("/p/list", "new"))
	if notes := b.notesOfPush(); strings.Contains(notes, "in place of") {
		t.Error(notes)
	}
	b.expect(map[string]string{"list": "new", "other": "1"})
	if text, err := os.ReadFile(target); err != nil || string(text) != "outside" {
		t.Errorf("behind the link: %q, %v", text, err)
	}
}

func TestPullRevertsALinkInPlaceOfAFile(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/list", "old"))
	b.mustOnce()
	b.linkOver("list")
	b.mustOnce()
	b.expect(map[string]string{"list": "old"})
}

// publishLikeTar publishes half a file with a private mode, and then the whole one with a public mode.
func (b *bench) publishLikeTar(rel string) {
	must(b.t, writeClosed(b.path(rel), []byte("half"), 0o600))
	b.push()
	b.write(rel, "whole")
	must(b.t, os.Chmod(b.path(rel), 0o644))
	b.push()
}

func TestValueStaysPrivateWhenItsFileBecomesPublic(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.publishLikeTar("page")
		if got := b.src.files["/p/page"]; got.Mode != 0o600 || string(got.value) != "whole" {
			t.Errorf("mode %04o, content %q", got.Mode, got.value)
		}
	})
}
