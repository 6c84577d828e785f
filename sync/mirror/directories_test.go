package mirror

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/tree"
)

// TestEmptyDirectoriesGiveWay holds that a file takes the name of directories that hold no file, whoever made them, and
// that the preview says so.
func TestEmptyDirectoriesGiveWay(t *testing.T) {
	t.Parallel()
	for name, opt := range map[string]Options{
		"pull": {}, "check": {Check: shell("true")}, "rollback": {Trial: shell("true")}, "both": {Mode: ModeBoth},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.src.clock = true
			b.opt.Mode, b.opt.Check, b.opt.Trial = opt.Mode, opt.Check, opt.Trial
			if err := os.MkdirAll(b.path("conf/site/deep"), 0o755); err != nil {
				t.Fatal(err)
			}
			b.src.write(put("/p/conf/site", "a file"))
			if got := steps(t, b.twoWay()); got != "write /p/conf/site" {
				t.Error(got)
			}
			if err := b.twoWay().Once(t.Context()); err != nil {
				t.Fatal(err)
			}
			b.expect(map[string]string{"conf/site": "a file"})
		})
	}
}

// DokuWiki does not run without the directory for its locks, which come and go.
func TestSharedDirectoriesStayUnlessTheMirrorMadeThem(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.opt.MaxDelete = 1
	b.write("site/deep/f", "x")
	b.write("found/f", "x")
	b.src.write(put("/p/found/f", "x"), put("/p/made/f", "x"))
	b.push()
	b.src.write(del("/p/site/deep/f"), del("/p/found/f"), del("/p/made/f"))
	b.push()
	b.expect(map[string]string{"site/deep/": "", "found/": ""})
	b.src.write(put("/p/site", "a file"))
	b.push()
	b.expect(map[string]string{"site": "a file", "found/": ""})
}

// TestSetgidIsPassedOn holds that directories which a mirror makes belong to the group of those above, as with mkdir.
func TestSetgidIsPassedOn(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{"", SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		if err := os.MkdirAll(b.dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(b.dir, 0o775|fs.ModeSetgid); err != nil {
			t.Fatal(err)
		}
		b.src.write(put("/p/conf/db/password", "x"))
		b.mustOnce()
		for _, dir := range []string{"conf", "conf/db"} {
			if info, err := os.Stat(b.path(dir)); err != nil || info.Mode() != fs.ModeDir|fs.ModeSetgid|tree.DirMode {
				t.Errorf("swap %q, %s: %v, %v", swap, dir, info.Mode(), err)
			}
		}
	}
}

// TestPushNamesWhatIsNoFile holds that links in a published directory are named for as long as they are there.
func TestPushNamesWhatIsNoFile(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		b.opt.Exclude = []string{"*.bak"}
		b.write("README", "x")
		for _, name := range []string{"cert.pem", "old.bak"} {
			if err := os.Symlink(filepath.Join("..", name), b.path(name)); err != nil {
				t.Fatal(err)
			}
		}
		m := b.run()
		notes := func() string { return strings.Join(m.Status().Notes, "; ") }
		eventually(t, "the link is named", func() bool {
			return strings.HasPrefix(notes(), "1 symbolic link") && strings.Contains(notes(), "cert.pem")
		})
		if err := os.Symlink("README", b.path("second")); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the second is, too", func() bool { return strings.HasPrefix(notes(), "2 ") })
		for _, name := range []string{"cert.pem", "second"} {
			if err := os.Remove(b.path(name)); err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, "nothing is left out", func() bool { return notes() == "" })
		if s := m.Status(); s.State != StateOK {
			t.Errorf("%s: %s", s.State, s.LastError)
		}
	}
}

// TestLocalChangesArePutRightAtOnce holds that nobody waits for the periodic check, not even after a chmod.
func TestLocalChangesArePutRightAtOnce(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/key", "secret"))
	b.opt.Recheck = time.Hour
	m := b.run()
	is := func(content string, mode fs.FileMode) func() bool {
		return func() bool {
			info, err := os.Stat(b.path("key"))
			text, _ := os.ReadFile(b.path("key"))
			return err == nil && info.Mode() == mode && string(text) == content && m.Status().State == StateOK
		}
	}
	eventually(t, "the file is there", is("secret", 0o644))
	if err := os.Chmod(b.path("key"), 0o666); err != nil {
		t.Fatal(err)
	}
	eventually(t, "its mode is back", is("secret", 0o644))
	b.write("key", "other")
	eventually(t, "its content is back", is("secret", 0o644))
	if err := os.Remove(b.path("key")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the file is back", is("secret", 0o644))
}

// TestFilesOfEditorsAreNotPublished holds that swap, lock and backup files stay where they are, and are not named either.
func TestFilesOfEditorsAreNotPublished(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		for _, name := range []string{".conf.swp", "conf~", "#conf#"} {
			b.write(name, "x")
		}
		if err := os.Symlink("me@host.1", b.path(".#conf")); err != nil {
			t.Fatal(err)
		}
		b.write("conf", "x")
		m := b.run()
		eventually(t, "the file is published", func() bool { return m.Status().State == StateOK && m.Status().Files == 1 })
		if notes := m.Status().Notes; len(notes) > 0 {
			t.Errorf("notes: %q", notes)
		}
	}
}

func TestPullMirrorDoesNotAdviseToPublishLinks(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/conf", "1"))
	m := b.run()
	eventually(t, "the file is there", func() bool { return m.Status().State == StateOK && m.Status().Files == 1 })
	must(t, os.Symlink("conf", b.path("link")), os.Remove(b.path("conf")))
	eventually(t, "the mirror has seen both", func() bool { _, err := os.Stat(b.path("conf")); return err == nil })
	b.src.write(put("/p/other", "1"))
	eventually(t, "it has reported since", func() bool { return m.Status().Files == 2 })
	if notes := m.Status().Notes; len(notes) > 0 {
		t.Errorf("notes: %q", notes)
	}
}

// TestLeftOutNamesArePublishedOnRequest holds that a pattern that names them takes them, that a general one does not, and
// that what the source has already is still followed.
func TestLeftOutNamesArePublishedOnRequest(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ include, want string }{
		{"", "old/.git/HEAD old/.git/new x"},
		{"**", "old/.git/HEAD old/.git/new x"},
		{"*.part", "x.part"},
		{"/.git/config", ".git/config"},
		{".git", ".git/HEAD .git/config old/.git/HEAD old/.git/new"},
	} {
		for _, mode := range []Mode{ModePush, ModeBoth} {
			b := pushBench(t, mode)
			if c.include != "" {
				b.opt.Include = []string{c.include}
			}
			b.src.write(put("/p/old/.git/HEAD", "x"))
			for _, name := range []string{"x", "x.part", ".git/config", ".git/HEAD", "old/.git/HEAD", "old/.git/new"} {
				b.write(name, "x")
			}
			b.push()
			got := b.src.tree()
			if !strings.Contains(c.want, "old/.git/HEAD") {
				delete(got, "old/.git/HEAD") // excluded, so it is nobody's here
			}
			if names := strings.Join(slices.Sorted(maps.Keys(got)), " "); names != c.want {
				t.Errorf("%s, include %q: %s, want %s", mode, c.include, names, c.want)
			}
		}
	}
}

func TestUnwatchedDirectoriesAreNoted(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.write("file", "x")
	b.opt.Dir = b.path("file/dir") // no watch can be set below a file
	s := b.mirror().newSession(journal.Empty(), forOnce)
	s.watchLocal()
	defer s.local.Close()
	s.takeLocal()
	if n := s.notes(); len(n) != 1 || !strings.Contains(n[0], "once a minute") || !strings.Contains(n[0], "not a directory") {
		t.Errorf("notes %q", n)
	}
}

// takenOverDirectories returns a mirror that has found its files in two directories, and has made a third.
func takenOverDirectories(t *testing.T) *bench {
	b := newBench(t)
	for rel, mode := range map[string]fs.FileMode{"plain": 0o755, "private": 0o700} {
		b.write(rel+"/a", "1")
		must(t, os.Chmod(b.path(rel), mode), os.Chmod(b.path(rel+"/a"), 0o644))
	}
	b.src.write(put("/p/b", "1"))
	b.mustOnce() // the marker is no sign that the directories are the mirror's
	b.src.write(put("/p/plain/a", "1"), put("/p/private/a", "1"), put("/p/made/a", "1"))
	b.mustOnce()
	return b
}

// PostgreSQL does not start without its conf.d.
func TestTakenOverDirectoryOutlastsItsFiles(t *testing.T) {
	t.Parallel()
	b := takenOverDirectories(t)
	b.src.write(del("/p/plain/a"), del("/p/private/a"), del("/p/made/a"))
	b.mustOnce()
	b.expect(map[string]string{"b": "1", "plain/": "", "private/": ""})
}

func TestTakenOverDirectoryGivesWayToAFile(t *testing.T) {
	t.Parallel()
	for _, command := range [][]string{nil, {"true"}} {
		b := takenOverDirectories(t)
		b.opt.Check, b.opt.Trial = command, command
		b.src.write(del("/p/plain/a"), put("/p/plain", "a file"))
		b.mustOnce()
		b.expect(b.src.tree())
	}
}

func TestTakenOverDirectoryCanBeSwapped(t *testing.T) {
	t.Parallel()
	b := takenOverDirectories(t)
	b.src.write(del("/p/private/a"))
	b.mustOnce()
	b.opt.Swap = SwapDirectory
	b.src.write(put("/p/plain/a", "2"))
	if got := steps(t, b.mirror()); got != "write /p/plain/a" {
		t.Error(got)
	}
	b.mustOnce()
	if got, err := os.ReadFile(b.path("plain/a")); string(got) != "2" {
		t.Errorf("%q, %v", got, err)
	}
}
