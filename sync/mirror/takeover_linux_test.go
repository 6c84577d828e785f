package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/fsys"
)

// existing makes a file as an application has it.
func (b *bench) existing(rel, text string, uid, gid int, mode fs.FileMode) {
	b.t.Helper()
	b.write(rel, text)
	must(b.t, os.Chown(b.path(rel), uid, gid), os.Chmod(b.path(rel), mode))
}

func (b *bench) attrs(rel string) string {
	b.t.Helper()
	st := b.stat(rel)
	return fmt.Sprintf("%d:%d %04o", st.Uid, st.Gid, st.Mode&0o7777)
}

func (b *bench) expectAttrs(when, rel, want string) {
	b.t.Helper()
	if got := b.attrs(rel); got != want {
		b.t.Errorf("%s: %s is %s, want %s", when, rel, got, want)
	}
}

func TestChosenAttributesWinOverKeptOnes(t *testing.T) {
	t.Parallel()
	needRoot(t)
	b := newBench(t)
	b.existing("key", "1", 7, 8, 0o600)
	b.existing("script", "1", 7, 8, 0o750)
	b.src.write(putMode("/p/key", "1", 0o600), put("/p/script", "1"), put("/p/new", "1"))
	b.mustOnce()
	must(t, os.Chown(b.path("new"), 0, 9))
	b.src.write(put("/p/key", "2"), putMode("/p/script", "2", 0o700), put("/p/new", "2"))
	b.mustOnce()
	b.expectAttrs("the value lost its mode", "key", "7:8 0644")
	b.expectAttrs("the value got a mode", "script", "7:8 0700")
	b.expectAttrs("after chown", "new", "0:9 0644")
	b.src.write(put("/p/script", "3"))
	b.opt.FileMode, b.opt.Group = 0o644, "5"
	b.mustOnce()
	b.expectAttrs("with settings", "script", "7:5 0644")
}

func TestNobodyGetsASecretByMakingItsFile(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for name, c := range map[string]struct {
		opt        Options
		dir        fs.FileMode
		path, text string
		want       string
	}{
		"open to all":             {Options{}, 0o777 | fs.ModeSticky, "key", "secret", "0:0 0640"},
		"open to a group":         {Options{}, 0o770, "key", "", "0:0 0640"},
		"with its own directory":  {Options{}, 0o777, "d/key", "", "0:0 0640"},
		"swap":                    {Options{Swap: SwapDirectory}, 0o777, "key", "", "0:0 0640"},
		"one file":                {Options{File: "key"}, 0o777, "key", "", "0:0 0640"},
		"both":                    {Options{Mode: ModeBoth}, 0o770, "key", "", "0:0 0640"},
		"a member has the secret": {Options{}, 0o770, "key", "secret", "7:8 0640"},
		"root gave the directory": {Options{}, 0o755, "d/key", "", "7:8 0640"},
	} {
		b := newBench(t)
		b.opt.Swap, b.opt.File, b.opt.Mode = c.opt.Swap, c.opt.File, c.opt.Mode
		b.existing(c.path, c.text, 7, 8, 0o640)
		must(t, os.MkdirAll(b.path("d"), 0o755), os.Chown(b.path("d"), 7, 8), os.Chown(b.dir, 0, 8), os.Chmod(b.dir, c.dir))
		_ = unix.Setxattr(b.path(c.path), aclAttribute, []byte(readerACL), 0) // not every file system has them
		for _, text := range []string{"secret", "next secret"} {
			b.src.write(putMode("/p/"+c.path, text, 0o640))
			b.push()
		}
		b.expectAttrs(name, c.path, c.want)
		if _, err := unix.Getxattr(b.path(c.path), aclAttribute, nil); err == nil && b.stat(c.path).Uid == 0 {
			t.Errorf("%s: the file has the list of the other user", name)
		}
	}
}

// The owner of the directory puts a file of its own in place of a secret, and waits for the next one.
func TestNobodyGetsASecretByReplacingItsFile(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for _, opt := range []Options{{Drift: DriftKeep}, {File: "key"}} {
		b := newBench(t)
		b.opt.Drift, b.opt.File = opt.Drift, opt.File
		b.src.write(putMode("/p/key", "secret", 0o600))
		b.mustOnce()
		must(t, os.Chown(b.dir, 7, 8), os.Remove(b.path("key")))
		b.existing("key", "", 7, 8, 0o600)
		b.src.write(putMode("/p/key", "next secret", 0o600))
		b.mustOnce()
		b.expectAttrs("after a replacement", "key", "0:0 0600")
	}
}

func TestKeptAttributesOutlastTheDirectory(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for _, trial := range [][]string{nil, {"true"}} {
		b := newBench(t)
		b.opt.Trial = trial
		b.existing("d/a", "1", 0, 8, 0o640)
		b.src.write(put("/p/d/a", "1"))
		b.mustOnce()
		must(t, os.RemoveAll(b.dir))
		b.mustOnce()
		b.expectAttrs("in the new directory", "d/a", "0:8 0640")
	}
}

// groupsOnlyDisk lets the process set the group of a file, but not its owner.
type (
	groupsOnlyDisk struct{ fsys.OS }
	groupsOnlyDir  struct{ fsys.Dir }
	groupsOnlyFile struct{ fsys.File }
)

func (d groupsOnlyDisk) OpenDir(path string) (fsys.Dir, error) {
	dir, err := d.OS.OpenDir(path)
	return groupsOnlyDir{dir}, err
}

func (d groupsOnlyDir) OpenDir(name string) (fsys.Dir, error) {
	dir, err := d.Dir.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return groupsOnlyDir{dir}, nil
}

func (d groupsOnlyDir) Rename(name string, to fsys.Dir, as string) error {
	return d.Dir.Rename(name, to.(groupsOnlyDir).Dir, as)
}

// Link fails as it does for the file of another user.
func (groupsOnlyDir) Link(string, fsys.Dir, string) error { return unix.EPERM }

func (d groupsOnlyDir) Open(name string, flag int, mode fs.FileMode) (fsys.File, error) {
	f, err := d.Dir.Open(name, flag, mode)
	return groupsOnlyFile{f}, err
}

func (f groupsOnlyFile) Chown(uid, gid int) error {
	if uid > 0 {
		return unix.EPERM
	}
	return f.File.Chown(uid, gid)
}

// warnsOfOwner runs the mirror once without the right to set owners, and reports whether it names a lost one.
func (b *bench) warnsOfOwner() (bool, error) {
	m := b.mirror()
	m.disk = groupsOnlyDisk{}
	err := m.Once(b.t.Context())
	return strings.Contains(strings.Join(m.Status().Notes, " "), "may not keep its owner"), err
}

func TestOwnerThatCannotBeKeptIsReported(t *testing.T) {
	t.Parallel()
	needRoot(t)
	b := newBench(t)
	expectWarning := func(when string, want bool) {
		if warns, err := b.warnsOfOwner(); err != nil || warns != want {
			t.Errorf("%s: warns %v, %v", when, warns, err)
		}
	}
	b.existing("a", "1", 7, 8, 0o640)
	b.src.write(put("/p/a", "1"))
	expectWarning("same content", false)
	for _, text := range []string{"2", "3"} {
		b.src.write(put("/p/a", text))
		expectWarning(text, true)
		expectWarning(text+" again", true)
		b.expect(map[string]string{"a": text})
		b.expectAttrs(text, "a", "0:8 0640")
	}
	b.opt.Owner = "0"
	expectWarning("with an owner", false)
}

func TestLostOwnerIsAFailureOnlyWithLostAccess(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for mode, want := range map[fs.FileMode]State{0o444: StateOK, 0o640: StateIncomplete} {
		b := newBench(t)
		b.existing("a", "1", 7, 8, mode)
		b.src.write(put("/p/a", "2"))
		m := b.mirror()
		m.disk = groupsOnlyDisk{}
		b.start(m)
		eventually(t, "the state is "+string(want), func() bool { return m.Status().State == want })
	}
}

func TestOwnerThatARollbackLosesIsReported(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for _, takenOver := range []bool{false, true} {
		b := newBench(t)
		b.existing("a", "good", 7, 8, 0o640)
		if takenOver {
			b.src.write(put("/p/a", "good"))
			b.mustOnce()
		}
		b.opt.Trial = []string{"grep", "-q", "good", b.path("a")}
		b.src.write(put("/p/a", "bad"))
		if _, err := b.warnsOfOwner(); !errors.Is(err, ErrIncomplete) {
			t.Fatal(err)
		}
		b.expectAttrs("after the rollback", "a", "0:8 0640")
		b.src.write(put("/p/a", "good again"))
		if warns, err := b.warnsOfOwner(); err != nil || !warns {
			t.Errorf("taken over %v: warns %v, %v", takenOver, warns, err)
		}
	}
}

// cutOffSource has not synced since its start, and knows only the paths that it has.
type cutOffSource struct{ *fakeSource }

func (s cutOffSource) Absences(_ context.Context, versions map[string]record.Version) (map[string]Absence, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	absences := map[string]Absence{}
	for path, v := range versions {
		if v.IsZero() || s.history[path] == nil {
			absences[path] = Late
		}
	}
	return absences, nil
}

func TestFirstRunWorksOnAHostThatIsCutOff(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.src.write(put("/p/page", "production"), put("/p/default", "1"))
	b.src.write(del("/p/default"))
	for _, rel := range []string{"page", "default", "own"} {
		b.write(rel, "local")
	}
	m := b.twoWay()
	m.src = cutOffSource{b.src}
	if got := steps(t, m); got != "remove /p/default, put /p/own, replace /p/page" {
		t.Error(got)
	}
	must(t, m.Once(t.Context()))
	want := map[string]string{"page": "production", "own": "local"}
	b.expect(want)
	b.expectSource(want)
}

func TestPreviewNamesModesAndOwners(t *testing.T) {
	t.Parallel()
	needRoot(t)
	b := newBench(t)
	b.opt.Group = "70002"
	b.existing("same", "1", 70001, 70002, 0o750)
	b.existing("mode", "1", 70001, 70002, 0o640)
	b.existing("owner", "0", 70001, 70003, 0o640)
	b.src.write(put("/p/same", "1"), putMode("/p/mode", "1", 0o600), put("/p/owner", "1"))
	got, _, err := b.mirror().Preview(t.Context())
	want := []Step{{Replace, "/p/mode", "same content, mode 0640 to 0600"}, {Replace, "/p/owner", "owner 70001:70003 to 70001:70002"}}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestPreviewNamesALinkThatBecomesAFile(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.write("private", "0")
	must(t, os.Symlink("private", b.path("link")))
	b.src.write(put("/p/link", "1"))
	got, _, err := b.mirror().Preview(t.Context())
	if err != nil || !slices.Contains(got, Step{Replace, "/p/link", "a symbolic link becomes a file with mode 0644"}) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestFilesBeforeTheFirstRunAreNoEdits(t *testing.T) {
	t.Parallel()
	for _, first := range []Options{{}, {Check: []string{"false"}}, {Trial: []string{"false"}}} {
		b := pushBench(t, ModeBoth)
		b.src.write(put("/p/page", "production"), put("/p/default", "1"))
		b.src.write(del("/p/default"))
		local := map[string]string{"page": "stock page", "default": "stock site", "own": "only here"}
		for rel, text := range local {
			b.write(rel, text)
		}
		if got := steps(t, b.twoWay()); got != "remove /p/default, put /p/own, replace /p/page" {
			t.Error(got)
		}
		if first.canRefuse() { // the files must not become edits by waiting, or by a restart
			b.opt.Check, b.opt.Trial = first.Check, first.Trial
			_ = b.twoWay().Once(t.Context())
			b.expect(local)
			b.opt.Check, b.opt.Trial = nil, nil
		}
		b.push()
		want := map[string]string{"page": "production", "own": "only here"}
		b.expect(want)
		b.expectSource(want)
		if kept := b.keptFiles(); !slices.Contains(kept, "stock page") || !slices.Contains(kept, "stock site") {
			t.Errorf("kept are %q", kept)
		}
		b.write("default", "made later")
		b.push()
		want["default"] = "made later"
		b.expectSource(want)
	}
}

func TestFirstRunHoldsRemovals(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ deleted, others int }{{2, 0}, {21, 2}} {
		b := pushBench(t, ModeBoth)
		for n := range c.deleted + c.others {
			b.write(fmt.Sprint(n), "in use")
			b.src.write(put(fmt.Sprint("/p/", n), "in use"))
			if n < c.deleted {
				b.src.write(del(fmt.Sprint("/p/", n)))
			}
		}
		before := b.files()
		for range 2 {
			if err := b.twoWay().Once(t.Context()); !errors.Is(err, ErrHeld) {
				t.Errorf("%+v: %v", c, err)
			}
			b.expect(before)
		}
		b.opt.MaxDelete = 1
		b.push()
		if kept := b.keptFiles(); len(kept) != c.deleted {
			t.Errorf("%+v: kept are %q", c, kept)
		}
	}
}

func TestRunUnderAnInheritedNameIsAFirstRun(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.src.write(put("/p/old/a", "production"))
	b.write("a", "stock")
	must(t, os.Chtimes(b.path("a"), time.Time{}, time.Now().Add(time.Minute)))
	b.opt.Pattern, b.opt.Prefix = "/p/{self}", "/p/new"
	b.push()
	b.opt.Prefix = "/p/old"
	if got := steps(t, b.twoWay()); got != "replace /p/old/a" {
		t.Error(got)
	}
	b.push()
	b.expect(map[string]string{"a": "production"})
}

func TestLinkToAPrivateFileLendsItsGroupOnlyIfTrusted(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for linkOwner, want := range map[int]string{0: "0:8 0640", 7: "0:0 0600"} {
		b := newBench(t)
		b.existing("target", "old", 0, 8, 0o640)
		must(t, os.Symlink("target", b.path("link")), os.Lchown(b.path("link"), linkOwner, 0))
		b.src.write(put("/p/link", "1"))
		b.mustOnce()
		b.expectAttrs("after the takeover", "link", want)
	}
}

func TestTemplateKeepsOnlyAPrivateModeThatSomebodyChose(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for name, c := range map[string]struct {
		owner     int
		dir, file fs.FileMode
		want      string
	}{
		"of a package":       {0, 0o755, 0o640, "0:8 0640"},
		"closed by the text": {0, 0o755, 0o644, "0:8 0600"},
		"of a stranger":      {7, 0o777, 0o640, "0:0 0600"},
		"of a member":        {7, 0o770, 0o640, "0:0 0600"},
	} {
		b := newBench(t)
		b.opt.File = "conf"
		b.existing("conf", "old", c.owner, 8, c.file)
		must(t, os.Chown(b.dir, 0, 8), os.Chmod(b.dir, c.dir))
		for n, limit := range []uint16{0o770, 0o770, 0o700, 0o700} {
			b.render("/p/conf", fmt.Sprint(n), limit)
			b.mustOnce()
		}
		b.expectAttrs(name, "conf", c.want)
		must(t, os.Chmod(b.path("conf"), 0o644))
		b.mustOnce()
		b.expectAttrs(name+", after chmod 644", "conf", c.want)
	}
}
