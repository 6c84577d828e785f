package check

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// largeMirror has a few files, but claims to have too many for a copy at every check. Each change replaces the file "new".
type largeMirror struct {
	t      *testing.T
	job    Job
	files  []string // that stay
	claims int      // files
}

func newLargeMirror(t *testing.T) *largeMirror {
	memory, err := os.Open(sharedMemory)
	must(t, err)
	defer memory.Close()
	var mount unix.Statfs_t
	must(t, unix.Statfs(sharedMemory, &mount))
	if mount.Type != unix.TMPFS_MAGIC || !hasRoomToSpare(memory) {
		t.Skipf("%s has no room for a spare", sharedMemory)
	}
	journal := filepath.Join(t.TempDir(), "journal")
	m := &largeMirror{t: t, files: []string{"a", "d/b", "d/e/c"}, claims: smallFiles + 1}
	m.job = Job{Command: trigger.Command{Args: []string{"check", stagedVariable}}, Dir: t.TempDir(), Journal: journal, Spare: NewSpare(journal)}
	t.Cleanup(m.job.Spare.Drop)
	m.shell(m.job.Dir, "mkdir -p d/e next && for f in a d/b d/e/c next/temp; do echo $f > $f; done")
	var last unix.Stat_t
	must(t, unix.Stat(m.job.Dir+"/next/temp", &last))
	for now := (unix.Timespec{}); settledStamp(&last, now) == (stamp{}); {
		must(t, unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now))
	}
	return m
}

func (m *largeMirror) shell(dir, line string) {
	m.t.Helper()
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("%s: %v: %s", line, err, out)
	}
}

// check has a function stand for the check.
func (m *largeMirror) check(run func(staged string)) {
	m.t.Helper()
	m.job.Runner = func(_ context.Context, _ trigger.Command, _ []byte, env []string) trigger.Result {
		run(strings.TrimPrefix(env[0], stagedVariable+"="))
		return trigger.Result{}
	}
	_, err := m.job.Staged(m.t.Context(), &Change{
		View:      sandbox.Spec{Dir: m.job.Dir, Next: "next", Put: map[string]string{"new": "temp"}},
		Pending:   []string{"new"},
		Unchanged: func() []string { return m.files },
		Files:     m.claims,
		Bytes:     func() int64 { return 0 },
	})
	must(m.t, err)
}

// seen returns what a check finds.
func (m *largeMirror) seen() (found map[string]string) {
	m.check(func(staged string) { found = describeTree(m.t, staged) })
	return found
}

// expectNewCopy requires that a check finds the same as in a mirror without a spare.
func (m *largeMirror) expectNewCopy() {
	m.t.Helper()
	plain := *m
	plain.job.Spare = nil
	if got, want := m.seen(), plain.seen(); !maps.Equal(got, want) || want["new"] == "" {
		m.t.Errorf("the check finds\n%q, want\n%q", got, want)
	}
}

func (m *largeMirror) kept() string { return filepath.Join(m.job.Spare.dir, copyName) }

// keptPaths returns what is left between two checks.
func (m *largeMirror) keptPaths() string {
	if _, err := os.Lstat(m.job.Spare.dir); err != nil {
		return ""
	}
	return strings.Join(slices.Sorted(maps.Keys(describeTree(m.t, m.kept()))), " ")
}

func describeTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	found := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		text, _ := os.ReadFile(filepath.Join(dir, path))
		found[path] = fmt.Sprint(info.Mode(), info.Sys().(*syscall.Stat_t).Uid, string(text))
		return nil
	}))
	return found
}

func TestSpareSavesTheCopyOfUnchangedFiles(t *testing.T) {
	m := newLargeMirror(t)
	var files []fs.FileInfo
	for range 2 {
		m.check(func(staged string) {
			f, err := os.Open(staged + "/d/e/c") // while it is open, no other file gets its number
			must(t, err)
			t.Cleanup(func() { f.Close() })
			info, err := f.Stat()
			must(t, err)
			files = append(files, info)
		})
	}
	if !os.SameFile(files[0], files[1]) {
		t.Error("the file was copied again")
	}
}

// edits change a directory with the files of largeMirror.
var edits = []string{
	"echo b > a", "touch -r a .time; echo b > a; touch -r .time a; rm .time", "rm a", "rm a; mkdir a; touch a/x", "rm a; ln -s d/b a",
	"ln a x; echo b > x; rm x", "chmod 600 a", "chmod 710 .", "chmod 700 d/e", "touch x d/e/x", "mkdir x", "rm -r d", "rm d/e/c",
	"mv d x", "mv d x; ln -s x d", "rm -r d/e; touch d/e",
}

func TestCheckFindsNoTraceOfAnEarlierOne(t *testing.T) {
	for _, edit := range append(edits, "rm -r ../files", "mv ../files ../x; mkdir ../files") {
		t.Run(edit, func(t *testing.T) {
			m := newLargeMirror(t)
			m.check(func(staged string) { m.shell(staged, edit) })
			if left := m.keptPaths(); left != "" {
				t.Errorf("what the check has written to is kept: %s", left)
			}
			m.expectNewCopy()
			m.shell(m.kept(), edit) // a process that the check has left behind
			m.expectNewCopy()
		})
	}
}

func TestCheckFindsNoTraceOfAWriteToMappedMemory(t *testing.T) {
	m := newLargeMirror(t)
	m.check(func(staged string) {
		f, err := os.OpenFile(staged+"/a", os.O_RDWR, 0)
		must(t, err)
		page, err := unix.Mmap(fd(f), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		must(t, err)
		copy(page, strings.ToUpper(string(page))) // after a read, the write causes no fault that would change the file's times
		must(t, unix.Munmap(page), f.Close())
	})
	m.expectNewCopy()
}

func TestCheckFindsLocalEditsDespiteASpare(t *testing.T) {
	for _, edit := range edits {
		t.Run(edit, func(t *testing.T) {
			m := newLargeMirror(t)
			m.seen()
			m.shell(m.job.Dir, edit)
			m.expectNewCopy()
		})
	}
}

func TestCheckFindsNoRemovedFileOrDirectoryOfASpare(t *testing.T) {
	m := newLargeMirror(t)
	m.seen()
	m.files = []string{"d/b"}
	m.expectNewCopy()
}

func TestCheckThatHasUsedASpareNeverFindsItEmpty(t *testing.T) {
	m := newLargeMirror(t)
	m.job.Command.Args = []string{"check"}
	m.seen()
	m.check(func(staged string) {
		_, err := os.Stat(staged + "/a")
		must(t, err)
	})
	m.check(func(string) {})
	if left := m.keptPaths(); left != "" {
		t.Errorf("a copy that the check has not used is kept: %s", left)
	}
}

func TestSpareOfASmallMirrorIsKeptUnused(t *testing.T) {
	for files, want := range map[int]bool{fewFiles: false, fewFiles + 1: true} {
		m := newLargeMirror(t)
		m.claims = files
		m.check(func(string) {})
		if left := m.keptPaths(); (left != "") != want {
			t.Errorf("of %d files it has %q", files, left)
		}
	}
}

func TestSpareIsPrivateAndHasOnlyLiveFiles(t *testing.T) {
	m := newLargeMirror(t)
	m.seen()
	m.job.Spare.Forget("d/b")
	if left := m.keptPaths(); left != ". a d d/e d/e/c" {
		t.Errorf("it has %s", left)
	}
	if info, err := os.Stat(m.job.Spare.dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("%v, %v", info, err)
	}
}

func TestSpareOfACrashedMirrorIsStray(t *testing.T) {
	m := newLargeMirror(t)
	m.seen()
	_, whileRunning := m.job.Spare.Stray()
	_, afterCrash := NewSpare(m.job.Journal).Stray()
	RemoveScratches(m.job.Journal)
	if whileRunning || !afterCrash || m.keptPaths() != "" {
		t.Errorf("stray while the mirror runs: %t, after a crash: %t; left: %s", whileRunning, afterCrash, m.keptPaths())
	}
}

func TestSpareExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newLargeMirror(t)
		m.seen()
		time.Sleep(spareFor - time.Second)
		before := m.keptPaths()
		time.Sleep(2 * time.Second)
		if after := m.keptPaths(); before == "" || after != "" {
			t.Errorf("it has %q, and then %q", before, after)
		}
	})
}

func TestFileThatHasJustChangedHasNoStamp(t *testing.T) {
	now := unix.Timespec{Sec: 100, Nsec: 500}
	for changed, want := range map[unix.Timespec]bool{now: false, {Sec: 100, Nsec: 499}: true, {Sec: 99}: false, {Sec: 98}: true} {
		if got := settledStamp(&unix.Stat_t{Ctim: changed}, now) != (stamp{}); got != want {
			t.Errorf("%v: %t", changed, got)
		}
	}
}
