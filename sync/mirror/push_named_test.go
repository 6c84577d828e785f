package mirror

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/plan"
)

// A publishing mirror names what it holds back, leaves out, or takes from a program.

func awaitNote(t *testing.T, m *Mirror, parts ...string) {
	t.Helper()
	eventually(t, "a note with "+strings.Join(parts, " and "), func() bool {
		notes := notesOf(m)
		for _, part := range parts {
			if !strings.Contains(notes, part) {
				return false
			}
		}
		return true
	})
}

func awaitNoNote(t *testing.T, m *Mirror) {
	t.Helper()
	eventually(t, "the state ok without a note", func() bool {
		s := m.Status()
		return s.State == StateOK && len(s.Notes) == 0
	})
}

func TestEmptiedOpenFileWaitsUntilItIsClosed(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.opt.AlwaysOpen = []string{"list"}
		f := b.keepOpen("list", os.O_WRONLY|os.O_TRUNC)
		if got := steps(t, b.twoWay()); got != "skip /p/list" {
			t.Errorf("the preview: %s", got)
		}
		err := b.twoWay().Once(t.Context())
		if !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "/p/list: "+whyOpen) {
			t.Errorf("a single run: %v", err)
		}
		m := b.twoWay()
		b.start(m)
		awaitNote(t, m, "emptied", "list")
		b.write("other", "2")
		b.awaitValue("other", "2")
		b.expectSource(map[string]string{"list": "old", "other": "2"})
		must(t, f.Close())
		b.awaitValue("list", "")
		awaitNoNote(t, m)
	})
}

func TestOpenFileIsNotPublishedUntilItIsClosed(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.opt.AlwaysOpen = []string{"*.log"}
		upload, log := b.keepOpen("list", os.O_WRONLY|os.O_TRUNC), b.keepOpen("a.log", os.O_WRONLY|os.O_CREATE)
		for _, f := range []*os.File{upload, log} {
			_, err := f.WriteString("half")
			must(t, err)
		}
		b.write("other", "2")
		if err := b.twoWay().Once(t.Context()); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "/p/list: "+whyOpen) {
			t.Errorf("a single run: %v", err)
		}
		m := b.twoWay()
		b.start(m)
		awaitNote(t, m, "until it is closed: list")
		b.awaitValue("other", "2")
		b.expectSource(map[string]string{"list": "old", "other": "2", "a.log": "half"})
		_, err := upload.WriteString(" and the rest")
		must(t, err, upload.Close())
		b.awaitValue("list", "half and the rest")
		awaitNoNote(t, m)
	})
}

func TestLongWaitForAnOpenFileRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	for waited, alarm := range map[time.Duration]bool{longOpen / 2: false, longOpen: true} {
		f := &openFiles{held: map[string]openFile{"list": {time.Now().Add(-waited), plan.Fingerprint{Size: 1}}}}
		if f.needPass() != alarm || strings.Contains(f.alarm(), "list") != alarm || f.needPass() {
			t.Errorf("after %v: %q", waited, f.alarm())
		}
	}
}

func TestEmptiedOpenFileIsNamedWithoutThePeriodicCheck(t *testing.T) {
	testkit.Slow(t)
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.opt.Recheck, b.opt.AlwaysOpen = time.Hour, []string{"list"}
		m := b.run()
		awaitNoNote(t, m)
		f := b.keepOpen("list", os.O_WRONLY|os.O_TRUNC)
		awaitNote(t, m, "emptied", "list")
		b.expectSource(map[string]string{"list": "old", "other": "1"})
		_, err := f.WriteString("new")
		must(t, err)
		awaitNoNote(t, m) // from here on it waits like any open file
	})
}

func TestEmptyOpenFileReplacesNoValueAtTheFirstRun(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.src.write(put("/p/list", "old"))
	b.write("list", "")
	b.keepOpen("list", os.O_WRONLY)
	if err := b.twoWay().Once(t.Context()); !errors.Is(err, ErrIncomplete) {
		t.Errorf("error %v", err)
	}
	b.expectSource(map[string]string{"list": "old"})
}

// leaselessDisk has files of which the kernel does not say whether they are open, like those of another user.
type (
	leaselessDisk struct{ fsys.OS }
	leaselessDir  struct{ fsys.Dir }
)

func (d leaselessDisk) OpenDir(path string) (fsys.Dir, error) {
	dir, err := d.OS.OpenDir(path)
	return leaselessDir{dir}, err
}

func (d leaselessDir) Open(name string, flag int, mode fs.FileMode) (fsys.File, error) {
	f, err := d.Dir.Open(name, flag, mode)
	return struct{ fsys.File }{f}, err
}

func (d leaselessDir) Rename(name string, _ fsys.Dir, as string) error {
	return d.Dir.Rename(name, d.Dir, as)
}

func TestEmptiedFileOfAnotherUserWaitsAcrossARestart(t *testing.T) {
	t.Parallel()
	b := publishedBench(t, ModePush)
	start := func() (*Mirror, func()) {
		m := b.mirror()
		m.disk = leaselessDisk{}
		return m, b.start(m)
	}
	m, stop := start()
	awaitNoNote(t, m)
	f := b.keepOpen("list", os.O_WRONLY|os.O_TRUNC)
	eventually(t, "the file is remembered", func() bool { return len(recall[int64](m.state(), watchedFile)) == 1 })
	stop()
	m, _ = start()
	awaitNote(t, m, "until it is closed", "list", "touch it")
	b.expectSource(map[string]string{"list": "old", "other": "1"})
	must(t, f.Close())
	b.awaitValue("list", "")
	awaitNoNote(t, m)
}

// The watch takes truncate(2) for the write of a program that has the file open.
func TestFileWhoseCloseIsNeverSeenIsPublishedInTheEnd(t *testing.T) {
	t.Parallel()
	b := publishedBench(t, ModePush)
	b.opt.Recheck = 100 * time.Millisecond
	m := b.mirror()
	m.disk, m.unclosed = leaselessDisk{}, 500*time.Millisecond
	m.settle = 0
	b.start(m)
	awaitNoNote(t, m)
	must(t, os.Truncate(b.path("list"), 1))
	b.awaitValue("list", "o")
}

func TestLFSPointerReplacesNoValue(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.write("list", "version https://git-lfs.github.com/spec/v1\noid sha256:"+strings.Repeat("4d", 32)+"\nsize 12\n")
		b.write("other", "2")
		if err := b.twoWay().Once(t.Context()); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "git lfs pull") {
			t.Errorf("got %v", err)
		}
		b.expectSource(map[string]string{"list": "old", "other": "2"})
	})
}

func TestSingleRunThatLeavesOutALinkIsIncomplete(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		must(t, os.Symlink("list", b.path("link")))
		b.pushAroundLink()
		b.expectSource(map[string]string{"list": "old", "other": "1"})
		b.opt.Exclude = []string{"link"}
		b.push()
	})
}

func TestUnreadableDirectoryFailsForAsLongAsItIs(t *testing.T) {
	testkit.Slow(t)
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.write("news/a", "1")
		m, closed := b.withClosed("news")
		b.start(m)
		for _, text := range []string{"2", "3"} {
			b.write("news/b", text)
			must(t, os.Chmod(b.path("news"), 0o755))
			b.write("other", text)
			b.awaitValue("other", text)
			published := time.Now()
			eventually(t, "a later pass", func() bool { return m.Status().LastCheck.After(published) })
			s := m.Status()
			named := len(s.Problems) == 1 && s.Problems[0].Path == "/p/news" && strings.Contains(s.LastError, "or exclude it")
			if s.State == StateOK || !named {
				t.Fatalf("%s: %s; %v", s.State, s.LastError, s.Problems)
			}
		}
		closed.Store(false)
		b.awaitValue("news/a", "1")
		awaitNoNote(t, m)
	})
}

func TestUnreadableDirectoryIsNamedBehindAnotherProblem(t *testing.T) {
	t.Parallel()
	b := publishedBench(t, ModePush)
	b.write("denied", "1")
	b.write("news/a", "1")
	m, _ := b.withClosed("news")
	if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) || !strings.Contains(notesOf(m), "not published: news; let ") {
		t.Errorf("%v, notes %q", err, notesOf(m))
	}
}

func TestUnreadableDirectoryWithoutSelectedFilesIsNoFailure(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.opt.Include, b.opt.Exclude = []string{"**", "*.part"}, []string{"/private/**", "keys/*"}
		for _, name := range []string{"private", "keys", "lost+found"} {
			b.write(name+"/key", "secret")
			m, _ := b.withClosed(name)
			if err := m.Once(t.Context()); err != nil || notesOf(m) != "" {
				t.Errorf("%s: %v, notes %q", name, err, notesOf(m))
			}
		}
	})
}

func TestDirectoryWithAMarkerHasALastingNote(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.copyOfAMirror("deep/copy")
		m := b.twoWay()
		b.start(m)
		awaitNote(t, m, "deep/copy;", "removing the marker publishes")
		b.write("deep/copy/sub/new", "secret")
		b.write("other", "2")
		b.awaitValue("other", "2")
		eventually(t, "the state ok", func() bool { return m.Status().State == StateOK })
		awaitNote(t, m, "deep/copy;")
		b.expectSource(map[string]string{"list": "old", "other": "2"})
		must(t, os.Rename(b.path("deep"), b.dir+".away"))
		awaitNoNote(t, m)
	})
}

func TestWriterOfAnOldFileIsNamedUntilItEnds(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]op{"replaced": put("/p/list", "new"), "removed": del("/p/list")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := publishedBench(t, ModeBoth)
			b.opt.Recheck = time.Hour
			f := b.keepOpen("list", os.O_WRONLY|os.O_APPEND)
			b.src.write(change)
			if notes := b.notesOfPush(); !strings.Contains(notes, "list; restart the program") {
				t.Errorf("a single run: %q", notes)
			}
			m := b.run()
			awaitNote(t, m, "list; restart the program")
			b.keepOpen("list", os.O_WRONLY|os.O_CREATE) // its successor
			must(t, f.Close())
			eventually(t, "the note ends", func() bool { return !strings.Contains(notesOf(m), "restart") })
		})
	}
}

func TestWriterOfAFileThatIsRolledBackGetsNoNote(t *testing.T) {
	t.Parallel()
	b := publishedBench(t, ModeBoth)
	b.opt.Trial = shell("grep -q old '" + b.path("list") + "'")
	f := b.keepOpen("list", os.O_WRONLY|os.O_APPEND)
	b.src.write(put("/p/list", "bad"))
	m := b.twoWay()
	if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
		t.Fatalf("error %v", err)
	}
	open, err := f.Stat()
	named, gone := os.Stat(b.path("list"))
	must(t, err, gone)
	isBack := os.SameFile(open, named) // with the state on another mount, a copy comes back
	if strings.Contains(notesOf(m), "restart") == isBack {
		t.Errorf("the open file is back: %v, notes %q", isBack, notesOf(m))
	}
}

func TestLinkInPlaceOfAFileStays(t *testing.T) {
	t.Parallel()
	b := publishedBench(t, ModeBoth)
	target := b.linkOver("list")
	if notes := b.pushAroundLink(); !strings.Contains(notes, "in place of a file is not published: list;") {
		t.Errorf("a single run: %q", notes)
	}
	m := b.run()
	awaitNote(t, m, "in place of a file is not published: list;")
	if to, err := os.Readlink(b.path("list")); to != target {
		t.Errorf("the link leads to %q, %v", to, err)
	}
	b.src.write(put("/p/list", "new"))
	awaitNoNote(t, m)
}

func TestPublicFileWithAPrivateValueGetsANote(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.publishLikeTar("page")
		m := b.run()
		awaitNote(t, m, b.path("page"), "0644 to 0600", "/p/page is private", "--mode 0644")
		b.src.write(putMode("/p/page", "whole", 0o644))
		awaitNoNote(t, m)
	})
}

func TestChmodThatIsPublishedGetsNoNote(t *testing.T) {
	inPublishingModes(t, func(t *testing.T, b *bench) {
		b.opt.PreserveMode = true
		earlier := time.Now().Add(-time.Minute)
		must(t, writeClosed(b.path("page"), []byte("whole"), 0o600), os.Chtimes(b.path("page"), earlier, earlier))
		b.push()
		must(t, os.Chmod(b.path("page"), 0o644))
		if notes := b.notesOfPush(); notes != "" {
			t.Error(notes)
		}
	})
}
